//! The parts of the OTLP export (protobuf over HTTP) that traces and logs share.
//!
//! The batch thread is outside the node's runtime, but the HTTP client needs one. The exporter therefore has its own single-threaded
//! runtime, so that exports never wait for the node, and the node never waits for a collector.
//!
//! **Caveats.** Only OTLP with protobuf is supported, without gRPC. An `https` endpoint is verified against the machine's trusted
//! authorities, and no client certificate is presented.

use super::TelemetryError;
use super::https::HttpsClient;
use crate::http_client::Connector;
use crate::random::Random;
use opentelemetry::{Key, KeyValue};
use opentelemetry_otlp::{ExporterBuildError, Protocol, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex, PoisonError};
use trandb_tls::ClientTls;

/// The default of `service.instance.id`: a random UUID, which the traces and logs of this process share.
static INSTANCE_ID: LazyLock<String> = LazyLock::new(|| {
    let random = Random::from_entropy();
    let digits = |count: usize| format!("{:0count$x}", random.next_u64() >> (64 - 4 * count));
    format!(
        "{}-{}-4{}-{:x}{}-{}",
        digits(8),
        digits(4),
        digits(3),
        random.between(8, 11),
        digits(3),
        digits(12)
    )
});

/// The variables and wording of one kind of telemetry.
#[derive(Debug)]
pub struct Signal {
    exporter_variable: &'static str,
    endpoint_variable: &'static str,
    protocol_variable: &'static str,
    /// The signal's path under an endpoint that all signals share.
    path: &'static str,
    /// Whether the shared endpoint alone enables it.
    is_implied: bool,
    name: &'static str,
    items: &'static str,
}

/// Request spans.
pub static TRACES: Signal = Signal {
    exporter_variable: "OTEL_TRACES_EXPORTER",
    endpoint_variable: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
    protocol_variable: "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
    path: "v1/traces",
    is_implied: true,
    name: "trace",
    items: "spans",
};

/// Log records. They name users and addresses, so they are sent to the shared endpoint only if that is explicitly enabled.
pub static LOGS: Signal = Signal {
    exporter_variable: "OTEL_LOGS_EXPORTER",
    endpoint_variable: "OTEL_EXPORTER_OTLP_LOGS_ENDPOINT",
    protocol_variable: "OTEL_EXPORTER_OTLP_LOGS_PROTOCOL",
    path: "v1/logs",
    is_implied: false,
    name: "log",
    items: "log records",
};

/// The destination of a signal. The OpenTelemetry libraries read headers, sampler, batch sizes and resource attributes from their own
/// `OTEL_` variables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtlpOptions {
    /// The whole URL, `http://host:4318/v1/traces`.
    pub endpoint: String,
    /// The service name. `None` means `trandb`.
    pub service_name: Option<String>,
}

impl OtlpOptions {
    /// Reads the standard variables through `lookup`. A signal is on when its endpoint is set or its exporter is `otlp`;
    /// `OTEL_SDK_DISABLED=true` and the exporter `none` win.
    ///
    /// # Errors
    /// An exporter, protocol or endpoint that this program does not support.
    pub fn from_environment(
        signal: &Signal,
        lookup: impl Fn(&'static str) -> Option<String>,
    ) -> Result<Option<Self>, TelemetryError> {
        let lookup = |variable| {
            lookup(variable).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        if lookup("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let exporter = lookup(signal.exporter_variable);
        let specific = lookup(signal.endpoint_variable);
        let shared = lookup("OTEL_EXPORTER_OTLP_ENDPOINT");
        match exporter.as_deref() {
            Some("none") => return Ok(None),
            Some("otlp") => {}
            Some(other) => {
                let message = format!("\"{other}\" is neither otlp nor none");
                return Err(TelemetryError::Variable { variable: signal.exporter_variable, message });
            }
            None if specific.is_some() || signal.is_implied && shared.is_some() => {}
            None => return Ok(None),
        }
        let protocol = [signal.protocol_variable, "OTEL_EXPORTER_OTLP_PROTOCOL"]
            .into_iter()
            .find_map(|variable| Some((variable, lookup(variable)?)));
        if let Some((variable, protocol)) = protocol.filter(|(_, protocol)| protocol != "http/protobuf") {
            let message = format!("\"{protocol}\" is not http/protobuf, the only supported protocol");
            return Err(TelemetryError::Variable { variable, message });
        }
        let (variable, endpoint) = match specific {
            Some(endpoint) => (signal.endpoint_variable, endpoint),
            None => {
                let base = shared.as_deref().unwrap_or("http://localhost:4318").trim_end_matches('/');
                ("OTEL_EXPORTER_OTLP_ENDPOINT", format!("{base}/{}", signal.path))
            }
        };
        if !endpoint.starts_with("http://") && !endpoint.starts_with("https://") {
            let message = format!("\"{endpoint}\" starts with neither http:// nor https://");
            return Err(TelemetryError::Variable { variable, message });
        }
        let in_attributes = || {
            let attributes = lookup("OTEL_RESOURCE_ATTRIBUTES")?;
            let mut pairs = attributes.split(',').filter_map(|pair| pair.split_once('='));
            pairs.find(|(name, _)| name.trim() == "service.name").map(|(_, value)| value.trim().to_owned())
        };
        Ok(Some(Self { endpoint, service_name: lookup("OTEL_SERVICE_NAME").or_else(in_attributes) }))
    }

    pub(super) fn resource(&self, version: &'static str) -> Resource {
        let key = Key::from_static_str("service.instance.id");
        let configured = Resource::builder().build().get(&key);
        Resource::builder()
            .with_attribute(KeyValue::new(key, configured.unwrap_or_else(|| INSTANCE_ID.as_str().into())))
            .with_attribute(KeyValue::new("service.version", version))
            // Without a name the libraries would call every service `unknown_service`.
            .with_service_name(self.service_name.clone().unwrap_or_else(|| "trandb".into()))
            .build()
    }
}

/// An OTLP exporter together with the runtime that its HTTP client needs.
#[derive(Debug)]
pub(super) struct Exporter<E> {
    pub(super) otlp: E,
    signal: &'static Signal,
    /// Taken out when the exporter is dropped.
    runtime: Mutex<Option<tokio::runtime::Runtime>>,
    /// The last batch was lost. That is logged once, not once per batch.
    failing: AtomicBool,
}

impl<E> Exporter<E> {
    pub(super) fn new<B: WithExportConfig + WithHttpConfig>(
        signal: &'static Signal,
        options: &OtlpOptions,
        builder: B,
        build: impl FnOnce(B) -> Result<E, ExporterBuildError>,
    ) -> Result<Self, TelemetryError> {
        let failed =
            |error: &dyn std::fmt::Display| TelemetryError::Exporter(signal.items, error.to_string());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| failed(&error))?;
        let mut builder = builder.with_endpoint(&options.endpoint).with_protocol(Protocol::HttpBinary);
        if options.endpoint.starts_with("https://") {
            let tls = ClientTls::of_this_machine().map_err(|error| failed(&error))?;
            builder = builder.with_http_client(HttpsClient(Connector::of_process(Some(tls))));
        }
        let otlp = build(builder).map_err(|error| failed(&error))?;
        Ok(Self { otlp, signal, runtime: Mutex::new(Some(runtime)), failing: AtomicBool::new(false) })
    }

    /// Runs the export of `count` items on the batch thread, which belongs to no runtime.
    pub(super) fn run(&self, count: usize, export: impl Future<Output = OTelSdkResult>) -> OTelSdkResult {
        let runtime = self.runtime.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(runtime) = runtime.as_ref() else { return Err(OTelSdkError::AlreadyShutdown) };
        let (result, Signal { name, items, .. }) = (runtime.block_on(export), self.signal);
        match &result {
            Err(error) if !self.failing.swap(true, Ordering::Relaxed) => {
                tracing::warn!(count, %error, "{items} are dropped until the {name} collector responds");
            }
            Ok(()) if self.failing.swap(false, Ordering::Relaxed) => {
                tracing::info!(count, "the {name} collector is responding again");
            }
            _ => {}
        }
        result
    }
}

impl<E> Drop for Exporter<E> {
    fn drop(&mut self) {
        // A plain drop would panic if the last owner happens to be a task of another runtime.
        if let Some(runtime) = self.runtime.lock().unwrap_or_else(PoisonError::into_inner).take() {
            runtime.shutdown_background();
        }
    }
}
