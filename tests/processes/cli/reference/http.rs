//! The reference of HTTP routes. A test of the gateway checks the OpenAPI document against the router.

use super::{code_list, prose, read, table};
use serde_json::Value;
use std::collections::BTreeMap;

const INTRODUCTION: &str = "# HTTP routes

A node serves these routes on its HTTP port, 7402 by default. `GET /openapi.json` describes their parameters, bodies and responses in full.
An error is a problem document (RFC 9457) with one of the [error codes](errors.md#error-codes).
[Security](../administration/security.md#users-roles-and-tokens) describes authentication.
";

const METHODS: [&str; 6] = ["get", "head", "put", "patch", "post", "delete"];

/// Follows a reference within the document.
fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().map_or(value, |target| document.pointer(&target[1..]).expect(target))
}

fn describe(document: &Value, route: &str, item: &Value, operation: &Value) -> String {
    let text = |value: &Value| prose(value.as_str().unwrap_or_default());
    let summary = format!("{}. {}", text(&operation["summary"]), text(&operation["description"]));
    let statuses = operation["responses"].as_object().expect("has responses").keys();
    let mut statuses: Vec<_> = statuses.filter(|status| *status != "default").cloned().collect();
    statuses.sort();
    let mut section =
        format!("\n### {route}\n\n{}\nStatuses: {}.\n", summary.trim_end(), statuses.join(", "));

    let parameters =
        [item, operation].into_iter().filter_map(|owner| owner["parameters"].as_array()).flatten();
    let mut rows: Vec<_> = parameters
        .map(|parameter| resolve(document, parameter))
        .filter(|parameter| parameter["in"] != "path")
        .map(|parameter| {
            [code_list(parameter["name"].as_str()), text(&parameter["in"]), text(&parameter["description"])]
        })
        .collect();

    let body = resolve(document, &operation["requestBody"]["content"]["application/json"]["schema"]);
    let fields: BTreeMap<_, _> = body["properties"].as_object().into_iter().flatten().collect();
    rows.extend(fields.into_iter().map(|(name, field)| {
        let described = if field["description"].is_null() { resolve(document, field) } else { field };
        [code_list([name]), "body".to_owned(), text(&described["description"])]
    }));
    assert!(
        rows.iter().all(|[.., meaning]| !meaning.is_empty()),
        "a parameter of {route} has no description"
    );
    section += &table(["parameter", "in", "meaning"], rows);
    section
}

fn group(path: &str) -> &'static str {
    match path.split('/').nth(1) {
        Some("keys" | "watch") => "Keys",
        Some("txn" | "batch") => "Transactions",
        Some("sql" | "prometheus") => "SQL and Prometheus",
        Some("admin") => "Administration",
        _ => "Node and console",
    }
}

pub(super) fn page() -> String {
    let document: Value = serde_json::from_str(&read("gateway/src/http/openapi.json")).expect("is JSON");
    let paths: BTreeMap<_, _> = document["paths"].as_object().expect("has paths").iter().collect();

    let mut page = INTRODUCTION.to_owned();
    for title in ["/keys", "/txn", "/sql", "/", "/admin"].map(group) {
        page += &format!("\n## {title}\n");
        for (path, item) in paths.iter().filter(|(path, _)| group(path) == title) {
            for (method, operation) in METHODS.iter().filter_map(|method| Some((method, item.get(method)?))) {
                page += &describe(&document, &format!("{} {path}", method.to_uppercase()), item, operation);
            }
        }
    }
    page
}
