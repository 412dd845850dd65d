package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"time"

	trandb "trandb/sdk/go"
)

func parse(tagged [][]string) []any {
	values := make([]any, len(tagged))
	for i, pair := range tagged {
		if pair == nil {
			continue
		}
		switch text := pair[1]; pair[0] {
		case "bool":
			values[i] = text == "true"
		case "int4", "int8":
			values[i] = must(strconv.ParseInt(text, 10, 64))
		case "float8":
			values[i] = math.Float64frombits(must(strconv.ParseUint(text, 16, 64)))
		case "bytea":
			values[i] = must(hex.DecodeString(text))
		case "numeric":
			values[i] = trandb.Decimal(text)
		case "timestamptz":
			values[i] = time.UnixMicro(must(strconv.ParseInt(text, 10, 64)))
		default:
			values[i] = text
		}
	}
	return values
}

func format(value any) []string {
	switch v := value.(type) {
	case nil:
		return nil
	case bool:
		return []string{"bool", fmt.Sprint(v)}
	case int64:
		return []string{"int8", fmt.Sprint(v)}
	case float64:
		return []string{"float8", fmt.Sprintf("%016x", math.Float64bits(v))}
	case []byte:
		return []string{"bytea", hex.EncodeToString(v)}
	case trandb.Decimal:
		return []string{"numeric", string(v)}
	case time.Time:
		return []string{"timestamptz", fmt.Sprint(v.UnixMicro())}
	}
	return []string{"text", value.(string)}
}

func table(result *trandb.Result, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	rows := make([][]any, len(result.Rows))
	for i, row := range result.Rows {
		for _, value := range row {
			rows[i] = append(rows[i], format(value))
		}
	}
	return object{"rows": rows, "count": result.RowCount}, nil
}

func statements(r request, execute func(string, ...any) (*trandb.Result, error)) (any, error) {
	results := []any{}
	for _, s := range r.Statements {
		result, err := table(execute(s.SQL, parse(s.Params)...))
		if err != nil && !s.IgnoreError {
			return nil, err
		}
		results = append(results, result)
	}
	return results, nil
}

func runSQL(ctx context.Context, r request) (results any, err error) {
	switch r.Op {
	case "execute":
		return table(db.Execute(ctx, r.SQL, parse(r.Params)...))
	case "relay":
		source, err := db.Execute(ctx, r.Statements[0].SQL)
		if err != nil {
			return nil, err
		}
		session := must(db.Session(ctx))
		defer session.Close()
		if _, err = session.BulkInsert(ctx, trandb.Table{Name: r.Table}, trandb.RowsOf(source.Rows)); err != nil {
			return nil, err
		}
		return table(db.Execute(ctx, r.Statements[1].SQL, source.Rows[0]...))
	case "prepare":
		statement, err := db.Prepare(ctx, r.SQL)
		if err != nil {
			return nil, err
		}
		return table(statement.Execute(ctx, parse(r.Params)...))
	case "bulk_insert":
		var rows [][]any
		for _, row := range r.Rows {
			rows = append(rows, parse(row))
		}
		return db.BulkInsert(ctx, trandb.Table{Name: r.Table, Columns: r.Columns}, trandb.RowsOf(rows))
	case "sql_transact":
		err = db.SQLTransact(ctx, func(txn *trandb.SQLTxn) error {
			if results, err = statements(r, txn.Execute); err != nil {
				return err
			}
			return r.finish()
		})
		return results, err
	case "session":
		session, err := openSession(ctx, r)
		if err != nil {
			return nil, err
		}
		defer session.Close()
		return statements(r, func(sql string, values ...any) (*trandb.Result, error) { return session.Execute(ctx, sql, values...) })
	}
	panic("unknown operation " + r.Op)
}

func openSession(ctx context.Context, r request) (*trandb.Session, error) {
	if r.StalenessMs != nil {
		return db.SessionStale(ctx, ms(*r.StalenessMs))
	}
	return db.Session(ctx)
}
