//! Buckets of Amazon S3, Google Cloud Storage and Azure Blob Storage.

use super::credentials::{self, Environment, checked_endpoint};
use super::transport::Transport;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};
use std::path::Path;
use std::sync::Arc;
use trandb_cluster::jobs::S3Credentials;
use trandb_tls::{ClientTls, Verification};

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
        // Not every server has `DeleteObjects`, and the library panics on some of its error responses.
        let mut builder = AmazonS3Builder::new().with_bucket_name(self.name).with_disable_bulk_delete(true);
        // A bucket with Object Lock refuses uploads without a checksum.
        if !environment.is("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required") {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        for (key, value) in credentials::amazon(environment, self.uses_instance_credentials, given)? {
            builder = builder.with_config(key, value);
        }

        let (region, url) = self.amazon_location(environment)?;
        let authorities = environment.get("AWS_CA_BUNDLE").map(|file| {
            ClientTls::verifying(Verification::Host(Some(Path::new(&file))), None)
                .map_err(|error| format!("AWS_CA_BUNDLE: {error}"))
        });
        let transport = Transport::new(environment, authorities.transpose()?);
        // With virtual hosting, the library takes the URL as it is.
        let builder = builder.with_region(region).with_endpoint(url).with_virtual_hosted_style_request(true);
        Ok(builder.with_http_connector(transport).with_retry(no_retries()))
    }

    /// The region and the URL of an S3 bucket. The destination's parameters precede the environment.
    fn amazon_location(&self, environment: &Environment) -> Result<(String, String), String> {
        let configured = || environment.first(&["AWS_REGION", "AWS_DEFAULT_REGION"]);
        let region =
            self.region.map(str::to_owned).or_else(configured).unwrap_or_else(|| "us-east-1".to_owned());
        if !is_plain(&region) {
            return Err(format!("{region:?} is not a region"));
        }
        let endpoint = match self.endpoint {
            Some(endpoint) => Some(checked_endpoint(endpoint.to_owned())?),
            None => environment.amazon_endpoint("AWS_ENDPOINT_URL_S3")?,
        };

        let stack = if environment.is("AWS_USE_DUALSTACK_ENDPOINT", "true") { ".dualstack" } else { "" };
        let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let name = self.name;
        let url = match endpoint {
            Some(endpoint) => format!("{}/{name}", endpoint.trim_end_matches('/')),
            // These endpoints take the bucket only in the host name.
            None if environment.is("AWS_USE_FIPS_ENDPOINT", "true") => {
                format!("https://{name}.s3-fips{stack}.{region}.{domain}")
            }
            None => format!("https://s3{stack}.{region}.{domain}/{name}"),
        };
        Ok((region, url))
    }

    fn google(&self, environment: &Environment) -> Result<GoogleCloudStorageBuilder, String> {
        // Bulk deletion needs the JSON API, which compatible servers lack.
        let mut builder =
            GoogleCloudStorageBuilder::new().with_bucket_name(self.name).with_disable_bulk_delete(true);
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
    Transport::new(environment, None)
}

/// The module `retries` retries whole operations instead.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No request is sent.
    #[test]
    fn the_location_follows_the_url_and_then_the_standard_variables() {
        let location = |query: &str, variables: &str| {
            let variables = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
            let environment = Environment(
                variables.map(|(name, value)| (format!("AWS_{name}"), value.to_owned())).collect(),
            );
            let url = format!("s3://b/db?{query}");
            let location = Bucket::parse(&url).unwrap().unwrap().amazon_location(&environment);
            location.map(|(region, url)| format!("{region} {url}"))
        };
        let endpoints = "ENDPOINT_URL=http://all ENDPOINT_URL_S3=http://own/";
        for (query, variables, expected) in [
            ("", "", "us-east-1 https://s3.us-east-1.amazonaws.com/b"),
            ("", "REGION= DEFAULT_REGION=d", "d https://s3.d.amazonaws.com/b"),
            ("", "REGION=r DEFAULT_REGION=d", "r https://s3.r.amazonaws.com/b"),
            ("region=cn-north-1", "REGION=r", "cn-north-1 https://s3.cn-north-1.amazonaws.com.cn/b"),
            ("region=r", "ENDPOINT_URL=http://all USE_FIPS_ENDPOINT=true", "r http://all/b"),
            ("region=r", endpoints, "r http://own/b"),
            ("region=r&endpoint=http://given", endpoints, "r http://given/b"),
            (
                "region=r",
                "ENDPOINT_URL=http://all IGNORE_CONFIGURED_ENDPOINT_URLS=TRUE",
                "r https://s3.r.amazonaws.com/b",
            ),
            ("region=r", "USE_DUALSTACK_ENDPOINT=true", "r https://s3.dualstack.r.amazonaws.com/b"),
            ("region=r", "USE_FIPS_ENDPOINT=true", "r https://b.s3-fips.r.amazonaws.com"),
        ] {
            assert_eq!(location(query, variables).as_deref(), Ok(expected), "{query} {variables}");
        }
        assert!(location("", "ENDPOINT_URL_S3=own:9000").is_err());
        assert!(location("", "DEFAULT_REGION=a/b").is_err());
    }
}
