//! The Rust client's interpreter for the conformance suite. `sdk/conformance/README.md` specifies its input and output.

mod json;
mod kv;
mod locks;
mod sql;

use futures_util::future::join_all;
use json::{Failure, Outcome, list, number, text};
use serde_json::{Value, json};
use std::time::Duration;
use trandb_client::{Client, TlsDialer};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = None;
    let mut locks = locks::Locks::default();
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let response = if request["op"] == "connect" {
            response(connect(&request).await.map(|connected| client = Some(connected)).map(Value::from))
        } else if locks::OPERATIONS.contains(&text(&request["op"])) {
            let run = locks.run(client.as_ref().ok_or("connect must come first")?, &request);
            cancellable(&request, Box::pin(run)).await
        } else {
            respond(client.as_ref().ok_or("connect must come first")?, &request).await
        };
        println!("{response}");
    }
    Ok(())
}

async fn connect(request: &Value) -> Result<Client, Failure> {
    let mut builder = Client::builder()
        .fail_fast(true)
        .discovery(request["discovery"] == true)
        .timeout(Duration::from_millis(number(&request["timeout_ms"])))
        .sql_sessions(number(&request["pool_size"]));
    if let Some(database) = request["database"].as_str() {
        builder = builder.database(database);
    }
    if let Some(directory) = request["tls_dir"].as_str() {
        builder = builder.dialer(
            TlsDialer::from_directory(directory.as_ref()).expect("the driver has created the certificates"),
        );
    }
    if let Some(user) = request["user"].as_str() {
        builder = builder.user(user, text(&request["password"]));
    }
    if let Some(token) = request["token"].as_str() {
        builder = builder.token(token);
    }

    let client = builder.connect(&list(&request["addresses"]).map(text).collect::<Vec<_>>()[..]).await?;
    Ok(request["keyspace"].as_str().map_or(client.clone(), |keyspace| client.with_keyspace(keyspace)))
}

async fn respond(client: &Client, request: &Value) -> Value {
    let run = async {
        match text(&request["op"]) {
            "parallel" => {
                Ok(join_all(list(&request["requests"]).map(|request| Box::pin(respond(client, request))))
                    .await
                    .into())
            }
            "execute" | "prepare" | "bulk_insert" | "sql_transact" | "session" => {
                Box::pin(sql::run(client, request)).await
            }
            _ => Box::pin(kv::run(client, request)).await,
        }
    };
    cancellable(request, run).await
}

async fn cancellable(request: &Value, run: impl Future<Output = Outcome>) -> Value {
    let limit =
        request["cancel_ms"].as_f64().map_or(Duration::MAX, |ms| Duration::from_secs_f64(ms / 1000.0));
    response(tokio::time::timeout(limit, run).await.unwrap_or_else(|_| Err(Failure::own("cancelled"))))
}

fn response(outcome: Outcome) -> Value {
    outcome.map_or_else(|failure| failure.0, |value| json!({ "ok": value }))
}
