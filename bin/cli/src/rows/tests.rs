use super::*;
use proptest::prelude::*;
use std::io::{Cursor, Read};

fn reader(format: RowFormat, text: &[u8], args: ColumnArgs) -> Result<Box<dyn ReadRows>, String> {
    let input = decode(Box::new(Cursor::new(text.to_vec()))).map_err(|error| error.to_string())?;
    Ok(match format {
        RowFormat::Csv => Box::new(CsvRows::new(input, args).map_err(|fault| fault.why)?),
        RowFormat::Json => Box::new(JsonRows::new(input)),
    })
}

/// All rows as text, faults by line.
fn read(format: RowFormat, text: impl AsRef<[u8]>, args: ColumnArgs) -> Vec<String> {
    let mut rows = match reader(format, text.as_ref(), args) {
        Ok(rows) => rows,
        Err(why) => return vec![why],
    };
    std::iter::from_fn(|| rows.next())
        .map(|row| match row {
            Ok(row) => format!("{}={}", row.key.escape_ascii(), row.value.escape_ascii()),
            Err(fault) => {
                format!("{}: {}{}", fault.line, fault.why, if fault.fatal.is_some() { "!" } else { "" })
            }
        })
        .collect()
}

fn csv(text: impl AsRef<[u8]>) -> Vec<String> {
    read(RowFormat::Csv, text, ColumnArgs::default())
}

fn json(text: impl AsRef<[u8]>) -> Vec<String> {
    read(RowFormat::Json, text, ColumnArgs::default())
}

#[test]
fn format_is_explicit_or_inferred_from_the_extension() {
    let of = |name: &str| RowFormat::of(Path::new(name), None).map_err(|failure| failure.exit);
    for (name, format) in
        [("a.csv", RowFormat::Csv), ("b.JSONL", RowFormat::Json), ("c.ndjson", RowFormat::Json)]
    {
        assert_eq!(of(name), Ok(format));
    }
    assert_eq!((of("-"), of("a.csv.gz"), of("csv")), (Err(USAGE), Err(USAGE), Err(USAGE)));
    assert_eq!(RowFormat::of(Path::new("-"), Some(RowFormat::Csv)).map_err(|_| ()), Ok(RowFormat::Csv));
}

#[test]
fn csv_accepts_quotes_a_bom_and_no_final_newline() {
    let text = "\u{feff}key,value\r\na,\"x, \"\"y\"\"\r\nz\"\r\n\r\nb,\r\nc,3";
    assert_eq!(csv(text), ["a=x, \\\"y\\\"\\r\\nz", "b=", "c=3"]);
    assert_eq!(csv(""), [""; 0]);
    assert_eq!(csv("key,value\n"), [""; 0]);
    assert_eq!(csv(b"key,value\na,\xff\n"), ["a=\\xff"]);
}

#[test]
fn csv_columns_are_selected_by_name_position_or_option() {
    let text = "id,name,age\n7,Ann,30\n";
    assert_eq!(csv(text), [r#"7={\"name\":\"Ann\",\"age\":\"30\"}"#]);
    assert_eq!(csv("name,key,age\nAnn,7,30\n"), [r#"7={\"name\":\"Ann\",\"age\":\"30\"}"#]);
    let asked = |key: &str, value: &str, no_header| ColumnArgs {
        key_column: Some(key.to_owned()),
        value_column: Some(value.to_owned()),
        no_header,
        ..ColumnArgs::default()
    };
    assert_eq!(read(RowFormat::Csv, text, asked("name", "id", false)), ["Ann=7"]);
    assert_eq!(read(RowFormat::Csv, text, asked("2", "1", true)), ["name=id", "Ann=7"]);
    let wrong = read(RowFormat::Csv, text, asked("nme", "id", false));
    assert_eq!(wrong[0], "1: there is no column `nme`, only id, name, age!");
    assert!(csv("id,a,a\n1,2,3\n")[0].starts_with("1: there are several columns `a`"));
    assert!(csv("id\n1\n")[0].starts_with("1: there is only one column"));
}

#[test]
fn bad_csv_rows_are_reported_by_line_and_others_are_read() {
    for end in ["\n", "\r\n"] {
        let text = ["key,value", "a,\"1", "2\"", "b", "", "c,3,4", "d,5", ""].join(end);
        let rows = csv(&text);
        let wrong = |line, count| format!("{line}: {count} fields, where the first line has 2");
        assert_eq!(rows[1..], [wrong(4, 1), wrong(6, 3), "d=5".to_owned()], "{end:?}");
    }
    assert_eq!(csv("key,value\na,1\nb,\"2\nc,3\n"), ["a=1", "3: a quote is never closed!"]);
}

#[test]
fn invalid_json_lines_report_the_cause() {
    assert_eq!(
        json("{\"key\":\"a\",\"value\":\"\\n\"}\r\n\n {\"value_base64\":\"/w==\",\"key\":\"b\"}"),
        ["a=\\n", "b=\\xff"]
    );
    let wrong = [
        (r#"{"key":"a"}"#, "neither `value` nor `value_base64`"),
        (r#"{"key":"a","value":null}"#, "neither `value`"),
        (r#"{"key":"a","value":"","value_base64":""}"#, "both `value` and `value_base64`"),
        (r#"{"key":7,"value":"a"}"#, "invalid type: integer `7`, expected a string at character 8"),
        (r#"{"key":"a","value":"b","ttl":"1"}"#, "unknown field `ttl`"),
        (
            r#"{"key":"a","value":"b","expires_ms":1798230000000000}"#,
            "the expiry time 1798230000000000 is out",
        ),
        (r#"{"key":"a","value_base64":"?"}"#, "`value_base64`: "),
        ("key,value", "expected value at character 1"),
    ];
    for (text, why) in wrong {
        let rows = json(format!("{text}\n{{\"key\":\"k\",\"value\":\"v\"}}"));
        assert!(rows[0].starts_with(&format!("1: {why}")), "{rows:?}");
        assert_eq!(rows[1..], ["k=v"]);
    }
}

#[test]
fn unterminated_row_does_not_exhaust_memory() {
    let endless =
        |start: &'static str| decode(Box::new(Cursor::new(start).chain(io::repeat(b'x')))).expect("memory");
    let fault = |row: Option<Result<Row, Fault>>| row.expect("a row").expect_err("too long");
    let mut rows = CsvRows::new(endless("a,\""), ColumnArgs::default());
    let found = fault(rows.as_mut().expect("memory").next());
    assert_eq!((found.line, found.fatal), (1, Some(65)), "{}", found.why);
    let found = fault(JsonRows::new(endless("\"")).next());
    assert_eq!((found.line, found.fatal), (1, Some(65)), "{}", found.why);
}

fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

#[test]
fn csv_as_spreadsheets_save_it_reads_like_a_clean_file() {
    let clean = "key,value\nuser/1,Zoë\nuser/2,😀\n";
    let expected = csv(clean);
    assert_eq!(expected.len(), 2);
    for text in [
        "Value,Key\nZoë,user/1\n😀,user/2\n",
        "sep=,\r\nkey,value\r\nuser/1,Zoë\r\nuser/2,😀\r\n",
        "sep=:\nkey:value\nuser/1:Zoë\nuser/2:😀\n",
        "key,value,\nuser/1,Zoë,\nuser/2,😀\n",
        "key,value\nuser/1,Zoë,,\nuser/2,😀,\n",
        ",key,value\n,user/1,Zoë\n,user/2,😀\n",
        "sku;name\nuser/1;Zoë\nuser/2;😀\n",
        "key\tvalue\nuser/1\tZoë\nuser/2\t😀\n",
        "key|value\nuser/1|Zoë\nuser/2|😀\n",
        "\n,\nkey,value\nuser/1,Zoë\n  \nuser/2,😀\n,\n\x1a",
        "key, value\nuser/1, Zoë\nuser/2 , 😀\n",
        "\"KEY\",\"VALUE\"\ruser/1,Zoë\ruser/2,😀\r",
    ] {
        assert_eq!(csv(text), expected, "{text:?}");
    }
    for mark in ["", "\u{feff}"] {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(csv(utf16(&format!("{mark}{clean}"), order)), expected);
        }
    }
    assert_eq!(csv("sku;price\nA1;12,50\nB2;7,25\n"), ["A1=12,50", "B2=7,25"]);
    let titled = ColumnArgs { skip_lines: 1, ..ColumnArgs::default() };
    assert_eq!(
        read(RowFormat::Csv, format!("Users, all\n{clean}x\n"), titled)[2],
        "5: 1 fields, where the first line has 2"
    );
}

#[test]
fn utf16_is_converted_across_buffers() {
    for padding in ["", "x"] {
        let text = format!("key,value\nk,{padding}{}\n", "😀".repeat(10_000));
        assert!(csv(utf16(&text, u16::to_le_bytes)) == csv(&text));
    }
}

#[test]
fn ambiguous_csv_is_refused_with_the_cause() {
    let refused: [(&[u8], &str); 12] = [
        (b"sku;price, EUR\nA1;12,50\n", "both semicolons and commas"),
        (b"Users,,\nid,name,age\n", "--skip-lines"),
        (b"Users, all\nkey,value\n", "2: this line is a header"),
        (b"user/1,Ada\nuser/2,Grace\n", "--no-header"),
        (b"Value,Id\nAda,1\n", "--key-column"),
        (b"key,value,\na,1,2\n", "2: column 3 has data and no name"),
        (b"id,name\n1,Zo\xeb\n", "2: column `name` is not UTF-8"),
        (b"key, value\na, \"x, y\"\n", "2: a space precedes an opening quote"),
        (b"key,value\rb\r", "2: 1 fields"),
        (b"\xff\xfe\0\0k\0\0\0", "UTF-32"),
        (b"\xff\xfek\0e", "UTF-16"),
        (b"PK\x03\x04", "workbook"),
    ];
    for (text, cause) in refused {
        let rows = csv(text);
        assert!(rows[0].contains(cause), "{}: {rows:?}", text.escape_ascii());
    }
    let binary = ColumnArgs { binary: true, ..ColumnArgs::default() };
    assert_eq!(read(RowFormat::Csv, b"id,name\n1,Zo\xeb\n", binary), ["1=Zo\\xeb"]);
}

#[test]
fn json_values_that_are_not_strings_are_stored_as_written() {
    for value in ["5", "12345678901234567890.10", "true", "[1, 2]", "{ }"] {
        assert_eq!(json(format!(r#"{{"key":"value", "value" : {value} }}"#)), [format!("value={value}")]);
    }
    assert_eq!(json(r#"{"value":{"z":1,"a":"}"},"key":"k"}"#), [r#"k={\"z\":1,\"a\":\"}\"}"#]);
}

#[test]
fn json_arrays_and_indented_objects_are_read() {
    let scanned = r#"[
  {"key":"a","value":"\"}","version":"471"},
  {"key":"b","value_hex":"ff00","version":"472"},
  {"key":"\\xff","key_hex":"ff","value":"c","version":"473"}
]
"#;
    assert_eq!(json(scanned), [r#"a=\"}"#, r"b=\xff\x00", r"\xff=c"]);
    assert_eq!(json("{\"key\":\"a\",\"value\":1}\r{\"key\":\"b\",\"value\":2}\r"), ["a=1", "b=2"]);
    assert_eq!(json("[]\n"), [""; 0]);
    assert_eq!(
        json("{\n  \"key\": \"a\",\n  \"value\": \"1\"\n}\n{\"key\":\"b\"}"),
        ["a=1", "5: neither `value` nor `value_base64`"]
    );
    let truncated = scanned.strip_suffix("]\n").expect("ends so");
    assert_eq!(json(truncated)[3], "5: the file ends within an array or an object!");
}

fn rows() -> impl Strategy<Value = Vec<Row>> {
    let text =
        |least| prop::collection::vec(prop::sample::select(b"a,;\"\n\r \t\\{#=\0\x1a".to_vec()), least..6);
    let bytes = |least| prop_oneof![text(least), prop::collection::vec(any::<u8>(), least..8)];
    let key = prop_oneof![bytes(1), "\\PC{1,4}".prop_map(String::into_bytes)];
    let expiry = prop::option::of(prop_oneof![Just(0), 1..1_u64 << 42]);
    let row = (key, bytes(0), expiry).prop_map(|(key, value, expiry)| Row {
        key: key.into(),
        value: value.into(),
        lifetime: expiry.map(|ms| lifetime_of(ms).expect("is in range")),
    });
    prop::collection::vec(row, 0..12)
}

proptest! {
    #[test]
    fn export_and_import_round_trip(mut wanted in rows(), with_expiry in any::<bool>()) {
        for row in wanted.iter_mut().filter(|_| !with_expiry) {
            row.lifetime = None;
        }
        for format in [RowFormat::Csv, RowFormat::Json] {
            let mut file = format.header(with_expiry);
            for page in wanted.chunks(5) {
                format.write(page, with_expiry, &mut file).expect("memory");
            }
            let mut rows = reader(format, &file, ColumnArgs::default()).expect("has a header");
            let read: Result<Vec<Row>, Fault> = std::iter::from_fn(|| rows.next()).collect();
            prop_assert_eq!(read, Ok(wanted.clone()));
        }
    }
}
