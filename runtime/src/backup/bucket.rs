//! Buckets of Amazon S3, Google Cloud Storage and Azure Blob Storage.

use super::credentials::{self, Environment, checked_endpoint};
use super::proxy::ProxySettings;
use super::transport::Transport;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};
use std::sync::Arc;
use trandb_cluster::jobs::S3Credentials;

#[derive(Clone, Copy, Default)]
enum Cloud {
    #[default]
    Amazon,
    Google,
    Azure,
}

impl Cloud {
    fn usage(self) -> &'static str {
        match self {
            Self::Amazon => "an S3 destination takes endpoint=URL, region=NAME and credentials=instance",
            Self::Google => "a gs:// destination takes credentials=instance",
            Self::Azure => {
                "an az:// destination needs account=NAME, and takes credentials=instance and, with that, client_id=ID"
            }
        }
    }
}

/// A parsed URL.
#[derive(Default)]
pub(super) struct Bucket<'a> {
    cloud: Cloud,
    name: &'a str,
    prefix: &'a str,
    endpoint: Option<&'a str>,
    region: Option<&'a str>,
    account: &'a str,
    client_id: Option<&'a str>,
    uses_instance_credentials: bool,
}

impl<'a> Bucket<'a> {
    /// Returns none for a URL of another scheme.
    ///
    /// Only S3 takes an endpoint from the URL: the other two would send the nodes' bearer tokens to it.
    pub(super) fn parse(url: &'a str) -> Result<Option<Self>, String> {
        let (cloud, rest) = match url.split_once("://") {
            Some(("s3", rest)) => (Cloud::Amazon, rest),
            Some(("gs", rest)) => (Cloud::Google, rest),
            Some(("az", rest)) => (Cloud::Azure, rest),
            _ => return Ok(None),
        };
        if rest.contains('@') {
            return Err("a destination must not contain credentials: use --s3-credentials-file or the nodes' environment".to_owned());
        }
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        if !is_plain(name) {
            return Err(format!("{name:?} is not a bucket name"));
        }

        let mut bucket = Self { cloud, name, prefix, ..Self::default() };
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match (cloud, parameter.split_once('=')) {
                (Cloud::Amazon, Some(("endpoint", endpoint))) => bucket.endpoint = Some(endpoint),
                (Cloud::Amazon, Some(("region", region))) if is_plain(region) => bucket.region = Some(region),
                (Cloud::Azure, Some(("account", account))) => bucket.account = account,
                (Cloud::Azure, Some(("client_id", id))) if is_plain(id) => bucket.client_id = Some(id),
                (_, Some(("credentials", "instance"))) => bucket.uses_instance_credentials = true,
                _ => return Err(cloud.usage().to_owned()),
            }
        }
        let is_id_unused = bucket.client_id.is_some() && !bucket.uses_instance_credentials;
        match cloud {
            Cloud::Azure if !is_plain(bucket.account) || is_id_unused => Err(cloud.usage().to_owned()),
            _ => Ok(Some(bucket)),
        }
    }

    pub(super) fn open(&self, given: Option<&S3Credentials>) -> Result<Arc<dyn ObjectStore>, String> {
        let environment = &Environment::of_this_process();
        let store: Result<Box<dyn ObjectStore>, _> = match self.cloud {
            Cloud::Amazon => self.amazon(environment, given)?.build().map(|store| Box::new(store) as _),
            _ if given.is_some() => return Err("--s3-credentials-file applies only to s3://".to_owned()),
            Cloud::Google => self.google(environment)?.build().map(|store| Box::new(store) as _),
            Cloud::Azure => self.azure(environment)?.build().map(|store| Box::new(store) as _),
        };
        let prefix = object_store::path::Path::parse(self.prefix).map_err(|error| error.to_string())?;
        Ok(Arc::new(PrefixStore::new(store.map_err(|error| error.to_string())?, prefix)))
    }

    fn amazon(
        &self,
        environment: &Environment,
        given: Option<&S3Credentials>,
    ) -> Result<AmazonS3Builder, String> {
        let mut builder = AmazonS3Builder::new().with_bucket_name(self.name);
        if let Some(region) = self.region.map(str::to_owned).or_else(|| environment.get("AWS_REGION")) {
            builder = builder.with_region(region);
        }
        if let Some(endpoint) =
            self.endpoint.map(str::to_owned).or_else(|| environment.get("AWS_ENDPOINT_URL"))
        {
            builder = builder.with_endpoint(checked_endpoint(endpoint)?);
        }
        for (key, value) in credentials::amazon(environment, self.uses_instance_credentials, given)? {
            builder = builder.with_config(key, value);
        }
        Ok(builder.with_http_connector(transport(environment)).with_retry(no_retries()))
    }

    fn google(&self, environment: &Environment) -> Result<GoogleCloudStorageBuilder, String> {
        let mut builder = GoogleCloudStorageBuilder::new().with_bucket_name(self.name);
        if let Some(endpoint) = environment.endpoint(&["GOOGLE_BASE_URL"])? {
            builder = builder.with_config(GoogleConfigKey::BaseUrl, endpoint);
        }
        for (key, value) in credentials::google(environment, self.uses_instance_credentials)? {
            builder = builder.with_config(key, value);
        }
        Ok(builder.with_http_connector(transport(environment)).with_retry(no_retries()))
    }

    fn azure(&self, environment: &Environment) -> Result<MicrosoftAzureBuilder, String> {
        let mut builder =
            MicrosoftAzureBuilder::new().with_account(self.account).with_container_name(self.name);
        if let Some(endpoint) = environment.endpoint(&["AZURE_STORAGE_ENDPOINT"])? {
            builder = builder.with_endpoint(endpoint);
        }
        for (key, value) in credentials::azure(environment, self.uses_instance_credentials, self.client_id)? {
            builder = builder.with_config(key, value);
        }
        Ok(builder.with_http_connector(transport(environment)).with_retry(no_retries()))
    }
}

fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn transport(environment: &Environment) -> Transport {
    Transport::new(ProxySettings::new(environment))
}

/// The module `retries` retries whole operations instead.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}
