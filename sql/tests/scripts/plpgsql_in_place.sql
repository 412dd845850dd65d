-- Variables that change in place, and the shortcuts of loops.
CREATE TYPE item AS (n int, tags text[]);
CREATE DOMAIN short AS int[] CHECK (cardinality(VALUE) < 3);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE FUNCTION next(i int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN i + 1; END $$;
CREATE FUNCTION touched(a int[]) RETURNS int[] LANGUAGE plpgsql AS $$ BEGIN a[1] := -1; a := a || 0; RETURN a; END $$;

CREATE FUNCTION copies() RETURNS text LANGUAGE plpgsql AS $$
DECLARE a int[]; b int[]; c int[]; x int;
BEGIN
  FOR i IN 1..3 LOOP a[i] := i; b := a; b[1] := 10 * i; END LOOP;
  c := touched(a);
  FOREACH x IN ARRAY a LOOP a := a || x; a[3] := 0; END LOOP;
  RETURN format('%s %s %s', a, b, c);
END $$;
SELECT copies(), copies();

CREATE FUNCTION additions() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE a bigint[] := '[5:5]={1}'; s text[];
BEGIN
  FOR i IN 1..2 LOOP
    a := array_append(a, next(i)); a := i || a; a := a || NULL::bigint; a := a || NULL::bigint[]; a := a || '{}';
    RETURN NEXT a;
    s := s || i::text; s := array_cat(s, s); s := array_prepend('p', s);
    RETURN NEXT s;
  END LOOP;
  a := '{1,2}';
  a := a || '{{3,4}}'::bigint[];
  a := a || ARRAY[5, 6]::bigint[];
  RETURN NEXT a;
END $$;
SELECT additions();

CREATE FUNCTION parts() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE a numeric(4, 1)[]; m int[] := '{{1,2},{3,4}}'; r item; items item[]; any_row record;
BEGIN
  SELECT 1 AS n, ARRAY[1] AS list INTO any_row;
  FOR i IN 1..2 LOOP
    a[next(2 * i)] := 1.26; a[-i] := i; m[i][i] := m[3 - i][i] * 10;
    r.tags[i] := i; r.n := i; items[i] := r; items[i].tags[1] := 'x'; items[4].n := i;
    any_row.list[i + 1] := i; any_row.n := any_row.n + 1;
  END LOOP;
  RETURN NEXT a; RETURN NEXT m; RETURN NEXT r::text; RETURN NEXT items; RETURN NEXT any_row::text;
END $$;
SELECT parts();

CREATE FUNCTION failures() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE a int[] := '{1}'; m int[] := '{{1}}'; s short := '{1,2}'; p positive[] := '{1}'; v varchar(1)[] := '{a}'; n int;
BEGIN
  FOR i IN 1..9 LOOP
    BEGIN
      CASE i
        WHEN 1 THEN a[n] := 2;
        WHEN 2 THEN a[1][1] := 2;
        WHEN 3 THEN m[2][2] := 2;
        WHEN 4 THEN m := m || 2;
        WHEN 5 THEN s[3] := 3;
        WHEN 6 THEN p[2] := 0;
        WHEN 7 THEN v[2] := 'bb';
        WHEN 8 THEN v := v || 'bb'::varchar;
        WHEN 9 THEN a := a || 1 / (i - 9);
      END CASE;
    EXCEPTION WHEN OTHERS THEN RETURN NEXT SQLSTATE;
    END;
  END LOOP;
  RETURN NEXT format('%s %s %s %s %s', a, m, s, p, v);
END $$;
SELECT failures();

CREATE FUNCTION arithmetic(x int, y smallint, count int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE total bigint := 0; a int[] := '{1,NULL}';
BEGIN
  FOR i IN 1..count LOOP
    x := x * 2 - i % 3;
    y := y + y;
    IF x / (5 - i) < 0 THEN total := total - x % 7; ELSIF a[i] = 1 THEN total := total + 100; ELSE total := total + 1; END IF;
  END LOOP;
  RETURN format('%s %s %s', x, y, total);
END $$;
SELECT arithmetic(-9, 1::smallint, 4), arithmetic(9, NULL, 4), arithmetic(NULL, 1::smallint, 4);
SELECT arithmetic(1, 1::smallint, 5);
SELECT arithmetic(300000000, 1::smallint, 4);
SELECT arithmetic(1, 5000::smallint, 4);
