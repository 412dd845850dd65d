//! A Rust program that uses `sqlx` as applications do: with a pool, typed rows, and transactions within transactions.

use sqlx::postgres::PgPoolOptions;
use sqlx::{Acquire, Connection, Executor, Row};
use std::error::Error;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).ok_or("an address is missing")?;
    let pool = PgPoolOptions::new()
        .max_connections(4)
        .acquire_timeout(Duration::from_secs(10))
        .connect(&format!("postgres://ada@{address}/trandb?sslmode=disable"))
        .await?;
    pool.execute("CREATE TABLE rust (id bigserial PRIMARY KEY, a int[], t text UNIQUE, b bytea, f float8)")
        .await?;

    let insert = "INSERT INTO rust (a, t, b, f) VALUES ($1, $2, $3, $4) RETURNING id";
    for (number, text) in [(1, Some("é")), (2, None), (3, Some("three"))] {
        let id: i64 = sqlx::query_scalar(insert)
            .bind(vec![Some(number), None])
            .bind(text)
            .bind(vec![0_u8, 255])
            .bind(f64::from(number) / 4.0)
            .fetch_one(&pool)
            .await?;
        assert_eq!(id, i64::from(number));
    }
    let rows: Vec<(i64, Vec<Option<i32>>, Option<String>, Vec<u8>, f64)> =
        sqlx::query_as("SELECT id, a, t, b, f FROM rust WHERE id = ANY($1) ORDER BY id")
            .bind(vec![1_i64, 2])
            .fetch_all(&pool)
            .await?;
    assert_eq!(rows[0], (1, vec![Some(1), None], Some("é".to_owned()), vec![0, 255], 0.25));
    assert_eq!(rows[1].2, None);

    // A constraint violation aborts only the inner transaction.
    let mut transaction = pool.begin().await?;
    let mut inner = transaction.begin().await?;
    let refused = sqlx::query("INSERT INTO rust (t) VALUES ('three')").execute(&mut *inner).await;
    let refused = refused.expect_err("the text is there").into_database_error().ok_or("another error")?;
    assert!(refused.is_unique_violation());
    assert_eq!((refused.code().as_deref(), refused.constraint()), (Some("23505"), Some("rust_t_key")));
    inner.rollback().await?;
    let changed = sqlx::query("UPDATE rust SET f = f * 2").execute(&mut *transaction).await?;
    assert_eq!(changed.rows_affected(), 3);
    transaction.commit().await?;

    let row = sqlx::query("SELECT sum(f) AS sum, count(*) FROM rust").fetch_one(&pool).await?;
    assert_eq!((row.try_get::<f64, _>("sum")?, row.try_get::<i64, _>(1)?), (3.0, 3));
    let mut connection = pool.acquire().await?;
    connection.ping().await?;
    drop(connection);
    pool.close().await;
    Ok(())
}
