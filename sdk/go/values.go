package trandb

import (
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"

	pb "trandb/sdk/go/trandbv1"
)

const intervalOID = 1186

var valuerType = reflect.TypeFor[driver.Valuer]()

// Decimal is a numeric, as decimal digits or NaN.
type Decimal string

// LocalTimestamp is a timestamp without time zone, in microseconds since 1970-01-01 00:00.
type LocalTimestamp int64

// Date is a date, in days since 1970-01-01.
type Date int32

// Time returns the same clock reading in UTC.
func (t LocalTimestamp) Time() time.Time { return time.UnixMicro(int64(t)).UTC() }

// Time returns the date's midnight in UTC.
func (d Date) Time() time.Time { return time.Unix(int64(d)*86400, 0).UTC() }

func encodeRow(values []any) (*pb.Row, error) {
	row := &pb.Row{Values: make([]*pb.Value, len(values))}
	for i, value := range values {
		row.Values[i] = new(pb.Value)
		if err := encode(value, row.Values[i]); err != nil {
			return nil, err
		}
	}
	return row, nil
}

func encode(value any, m *pb.Value) error {
	switch v := value.(type) {
	case nil:
	case Decimal:
		m.Kind = &pb.Value_DecimalValue{DecimalValue: string(v)}
		return checkText(string(v))
	case LocalTimestamp:
		m.Kind = &pb.Value_LocalTimestampValue{LocalTimestampValue: int64(v)}
	case Date:
		m.Kind = &pb.Value_DateValue{DateValue: int32(v)}
	case []byte:
		if v != nil {
			m.Kind = &pb.Value_BytesValue{BytesValue: append([]byte{}, v...)}
		}
	case time.Time:
		if time.UnixMicro(v.UnixMicro()).Unix() != v.Unix() {
			return errorf(ErrInvalid, "%v is not a 64-bit number of microseconds", v)
		}
		_, offset := v.Zone()
		m.Kind, m.UtcOffset = &pb.Value_TimestampValue{TimestampValue: v.UnixMicro()}, new(int32(offset))
	case time.Duration:
		m.Kind = &pb.Value_TextValue{TextValue: fmt.Sprintf("%d microseconds", v.Microseconds())}
		m.TypeOid = new(uint32(intervalOID))
	case json.RawMessage:
		if v != nil {
			return encode(string(v), m)
		}
	case driver.Valuer:
		return encodeValuer(v, m)
	default:
		return encodeKind(reflect.ValueOf(value), m)
	}
	return nil
}

func encodeValuer(valuer driver.Valuer, m *pb.Value) error {
	// As in database/sql, a nil pointer is NULL unless the method has a pointer receiver.
	if v := reflect.ValueOf(valuer); v.Kind() == reflect.Pointer && v.IsNil() && v.Type().Elem().Implements(valuerType) {
		return nil
	}
	value, err := valuer.Value()
	if err != nil {
		return fmt.Errorf("%w: %w", errorf(ErrInvalid, "cannot convert a value of type %T", valuer), err)
	}
	if _, again := value.(driver.Valuer); again {
		return errorf(ErrInvalid, "the Value method of %T returns another driver.Valuer", valuer)
	}
	return encode(value, m)
}

func encodeKind(v reflect.Value, m *pb.Value) error {
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		m.Kind = &pb.Value_BoolValue{BoolValue: v.Bool()}
	case v.CanInt():
		m.Kind = &pb.Value_IntValue{IntValue: v.Int()}
	case v.CanUint() && v.Uint() <= math.MaxInt64:
		m.Kind = &pb.Value_IntValue{IntValue: int64(v.Uint())}
	case v.CanUint():
		m.Kind = &pb.Value_DecimalValue{DecimalValue: strconv.FormatUint(v.Uint(), 10)}
	case v.CanFloat():
		m.Kind = &pb.Value_FloatValue{FloatValue: v.Float()}
	case kind == reflect.String:
		m.Kind = &pb.Value_TextValue{TextValue: v.String()}
		return checkText(v.String())
	case kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Array:
		return errorf(ErrInvalid, "no SQL type for a value of type %v", v.Type())
	case kind != reflect.Array && v.IsNil():
	case kind == reflect.Pointer:
		return encode(v.Elem().Interface(), m)
	case v.Type().Elem().Kind() == reflect.Uint8 && !v.Type().Elem().Implements(valuerType):
		// A load's iterator may reuse its buffer before the row is sent.
		copied := reflect.MakeSlice(reflect.SliceOf(v.Type().Elem()), v.Len(), v.Len())
		reflect.Copy(copied, v)
		m.Kind = &pb.Value_BytesValue{BytesValue: copied.Bytes()}
	default:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = v.Index(i).Interface()
		}
		row, err := encodeRow(items)
		m.Kind = &pb.Value_ArrayValue{ArrayValue: row}
		return err
	}
	return nil
}

func checkText(text string) error {
	if !utf8.ValidString(text) {
		return errorf(ErrInvalid, "text must be valid UTF-8")
	}
	return nil
}

func decodeRow(row *pb.Row) []any {
	values := make([]any, len(row.Values))
	for i, m := range row.Values {
		switch v := m.Kind.(type) {
		case *pb.Value_BoolValue:
			values[i] = v.BoolValue
		case *pb.Value_IntValue:
			values[i] = v.IntValue
		case *pb.Value_FloatValue:
			values[i] = v.FloatValue
		case *pb.Value_TextValue:
			values[i] = v.TextValue
		case *pb.Value_BytesValue:
			values[i] = v.BytesValue
		case *pb.Value_DecimalValue:
			values[i] = Decimal(v.DecimalValue)
		case *pb.Value_TimestampValue:
			values[i] = time.UnixMicro(v.TimestampValue).UTC()
		case *pb.Value_LocalTimestampValue:
			values[i] = LocalTimestamp(v.LocalTimestampValue)
		case *pb.Value_DateValue:
			values[i] = Date(v.DateValue)
		case *pb.Value_ArrayValue:
			values[i] = decodeRow(v.ArrayValue)
		}
	}
	return values
}
