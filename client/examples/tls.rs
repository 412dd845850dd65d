//! Connects over TLS, and authenticates with the token in `TRANDB_TOKEN` if that is set.
//!
//! Usage: `cargo run -p trandb-client --features tls --example tls [ADDRESS [CERTIFICATE_DIRECTORY]]`
//!
//! The directory defaults to `certs`. `trandb cert create --dir certs` creates it.

#[cfg(feature = "tls")]
#[tokio::main]
async fn main() -> Result<(), trandb_client::Error> {
    use std::path::Path;
    use trandb_client::{Client, TlsDialer};

    let mut args = std::env::args().skip(1);
    let address = args.next().unwrap_or_else(|| "127.0.0.1:7400".to_owned());
    let certificates = args.next().unwrap_or_else(|| "certs".to_owned());

    let mut builder = Client::builder().dialer(TlsDialer::from_directory(Path::new(&certificates))?);
    if let Ok(token) = std::env::var("TRANDB_TOKEN") {
        builder = builder.token(token);
    }
    let client = builder.connect(address).await?;

    let written = client.put("example/greeting", "hello over TLS").await?;
    println!("wrote version {}", written.version);
    Ok(())
}

#[cfg(not(feature = "tls"))]
fn main() -> std::process::ExitCode {
    eprintln!("this example requires --features tls");
    std::process::ExitCode::FAILURE
}
