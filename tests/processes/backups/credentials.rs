//! The credential sources and the proxy of buckets. Every endpoint variable names a mock on loopback.

use super::mock_store::{Fault, MockStore};
use super::{file, refused};
use crate::harness::Cluster;
use std::process::Command;
use tempfile::TempDir;

const AWS_JSON: &str =
    r#"{"AccessKeyId":"ISSUED","SecretAccessKey":"s","Token":"t","Expiration":"2099-01-01T00:00:00Z"}"#;
const AWS_XML: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
    <AccessKeyId>ISSUED</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
    <Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
const OAUTH: &str = r#"{"access_token":"ISSUED","expires_in":3600,"expires_on":"4070908800"}"#;

const S3: &str = "s3://bucket/db";
const S3_INSTANCE: &str = "s3://bucket/db?credentials=instance";
const GS: &str = "gs://bucket/db";
const GS_INSTANCE: &str = "gs://bucket/db?credentials=instance";
const AZ: &str = "az://bucket/db?account=shop";
const AZ_INSTANCE: &str = "az://bucket/db?account=shop&credentials=instance";

/// The services of all three clouds. Their buckets deny access, after recording the request.
struct Cloud {
    mock: MockStore,
    folder: TempDir,
}

impl Cloud {
    fn start() -> Self {
        let mock = MockStore::start();
        mock.fail(|request| {
            let body = match request.target.as_str() {
                target if target.contains("/bucket") || request.method == "CONNECT" => {
                    return Some(Fault::Respond(403, ""));
                }
                target if target.starts_with("/sts") => AWS_XML,
                target
                    if target.starts_with("/pod")
                        || target.starts_with("/imds") && target.ends_with("/role") =>
                {
                    AWS_JSON
                }
                target if target.starts_with("/imds") => "role",
                _ => OAUTH,
            };
            Some(Fault::Respond(200, body))
        });
        Self { mock, folder: tempfile::tempdir().expect("a folder") }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.mock.addr)
    }

    /// Starts a node that has no cloud variables but the endpoints and these.
    fn node(&self, variables: &[(&'static str, &str)]) -> Cluster {
        let is_inherited =
            |name: &str| ["AWS_", "GOOGLE_", "AZURE_"].iter().any(|prefix| name.starts_with(prefix));
        let inherited = std::env::vars().map(|(name, _)| name).filter(|name| is_inherited(name));
        let mut environment: Vec<(&'static str, String)> =
            inherited.map(|name| (&*name.leak(), String::new())).collect();
        environment.extend([
            ("HOME", self.folder.path().display().to_string()),
            ("HTTPS_PROXY", format!("http://user:p%40ss@{}", self.mock.addr)),
            ("NO_PROXY", "example.invalid".to_owned()),
            ("AWS_ENDPOINT_URL", self.url("")),
            ("AWS_ENDPOINT_URL_STS", self.url("/sts")),
            ("AWS_METADATA_ENDPOINT", self.url("/imds")),
            ("GOOGLE_BASE_URL", self.url("")),
            ("GCE_METADATA_HOST", self.mock.addr.clone()),
            ("GCE_METADATA_IP", self.mock.addr.clone()),
            ("AZURE_STORAGE_ENDPOINT", self.url("")),
            ("AZURE_AUTHORITY_HOST", self.url("/entra")),
            ("IDENTITY_ENDPOINT", self.url("/msi")),
        ]);
        environment.extend(variables.iter().map(|(name, value)| (*name, (*value).to_owned())));
        Cluster::start_with(1, &["--partitions", "1"], environment)
    }

    /// Lists a destination, which fails with this error. Returns the requests that it caused.
    #[track_caller]
    fn requests(&self, node: &Cluster, url: &str, error: &str) -> Vec<String> {
        refused(node, &format!("backup list {url}"), error);
        let requests = std::mem::take(&mut self.mock.state().requests);
        let texts = requests.iter().map(|it| {
            format!("{} {}\n{}\n{}", it.method, it.target, it.headers, String::from_utf8_lossy(&it.body))
        });
        texts.collect()
    }

    /// Checks the first request, and the credential that reached the bucket.
    #[track_caller]
    fn check(&self, node: &Cluster, url: &str, first: &[&str], credential: &str) {
        let requests = self.requests(node, url, "403");
        assert!(first.iter().all(|text| requests[0].contains(text)), "{url}: {requests:?}");
        assert!(
            requests.last().is_some_and(|last| last.contains("/bucket") && last.contains(credential)),
            "{url}: {requests:?}"
        );
    }

    #[track_caller]
    fn check_unsent(&self, node: &Cluster, url: &str, error: &str) {
        assert_eq!(self.requests(node, url, error), Vec::<String>::new(), "{url}");
    }
}

#[test]
#[ignore = "ci"]
fn a_machines_identity_is_used_only_on_request() {
    let cloud = Cloud::start();
    let node = cloud.node(&[]);
    for url in [S3, GS, AZ] {
        cloud.check_unsent(&node, url, "credentials=instance");
    }
    cloud.check(&node, S3_INSTANCE, &["/imds"], "Credential=ISSUED/");
    cloud.check(&node, GS_INSTANCE, &["/computeMetadata"], "Bearer ISSUED");
    cloud.check(&node, AZ_INSTANCE, &["/msi"], "Bearer ISSUED");
}

#[test]
#[ignore = "ci"]
fn pod_identity_a_key_file_and_a_service_principal() {
    let cloud = Cloud::start();
    let key =
        Command::new("openssl").args(["genpkey", "-algorithm", "RSA"]).output().expect("openssl runs").stdout;
    let account = serde_json::json!({
        "type": "service_account", "client_email": "a@example.invalid", "private_key_id": "1", "private_key": String::from_utf8_lossy(&key),
    });
    let node = cloud.node(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &cloud.url("/pod")),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &file(cloud.folder.path(), "token", "projected")),
        ("GOOGLE_APPLICATION_CREDENTIALS", &file(cloud.folder.path(), "account.json", &account.to_string())),
        ("AZURE_CLIENT_ID", "application"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_CLIENT_SECRET", "password"),
    ]);
    cloud.check_unsent(&node, S3, "credentials=instance");
    cloud.check(&node, S3_INSTANCE, &["/pod", "authorization: projected"], "Credential=ISSUED/");
    cloud.check(&node, GS, &["/bucket"], "Bearer ey");
    cloud.check(&node, GS_INSTANCE, &["/bucket"], "Bearer ey");
    cloud.check(&node, AZ, &["/entra/tenant/", "client_secret=password"], "Bearer ISSUED");
}

#[test]
#[ignore = "ci"]
fn web_identity_workload_identity_and_a_shared_access_signature() {
    let cloud = Cloud::start();
    let token = file(cloud.folder.path(), "token", "projected");
    let node = cloud.node(&[
        ("AWS_WEB_IDENTITY_TOKEN_FILE", &token),
        ("AWS_ROLE_ARN", "role"),
        ("AZURE_CLIENT_ID", "application"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", &token),
        ("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=signature"),
    ]);
    cloud.check(&node, S3_INSTANCE, &["/sts", "WebIdentityToken=projected"], "Credential=ISSUED/");
    cloud.check(&node, AZ_INSTANCE, &["/entra/tenant/", "client_assertion=projected"], "Bearer ISSUED");
    cloud.check(&node, AZ, &["/bucket"], "sig=signature");
}

#[test]
#[ignore = "ci"]
fn an_incomplete_source_does_not_fall_back_to_the_machine() {
    let cloud = Cloud::start();
    let missing = cloud.folder.path().join("missing").display().to_string();
    let node = cloud.node(&[
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &cloud.url("/pod")),
        ("GOOGLE_APPLICATION_CREDENTIALS", &missing),
        ("AZURE_CLIENT_ID", "application"),
        ("AZURE_CLIENT_SECRET", "password"),
        ("AZURE_FEDERATED_TOKEN_FILE", &missing),
    ]);
    cloud.check_unsent(&node, S3, "AWS_SECRET_ACCESS_KEY is not");
    cloud.check_unsent(&node, S3_INSTANCE, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE is not");
    cloud.check_unsent(&node, GS_INSTANCE, "GOOGLE_APPLICATION_CREDENTIALS");
    cloud.check_unsent(&node, AZ, "AZURE_TENANT_ID is not");
    cloud.check_unsent(&node, AZ_INSTANCE, "AZURE_TENANT_ID is not");
}

#[test]
#[ignore = "ci"]
fn https_goes_through_the_proxy_unless_the_host_is_exempt() {
    let (cloud, proxied, exempt) = (Cloud::start(), MockStore::start(), MockStore::start());
    let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    let node = cloud.node(&keys);
    let requests = cloud.requests(&node, &format!("{S3}?endpoint=https://{}", proxied.addr), "tunnel");
    assert!(requests[0].starts_with(&format!("CONNECT {}\n", proxied.addr)), "{requests:?}");
    assert!(requests[0].contains("Basic dXNlcjpwQHNz"), "{requests:?}");
    assert_eq!(proxied.state().connections, 0);

    let node = cloud.node(&[keys[0], keys[1], ("NO_PROXY", "example.invalid, 127.0.0.0/8")]);
    cloud.check_unsent(&node, &format!("{S3}?endpoint=https://{}", exempt.addr), "127.0.0.1");
    assert!(exempt.state().connections > 0);
}

#[test]
#[ignore = "ci"]
fn the_endpoint_of_s3_precedes_the_general_one_and_the_default_region_is_signed() {
    let (cloud, general) = (Cloud::start(), MockStore::start());
    let node = cloud.node(&[
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_DEFAULT_REGION", "eu-west-3"),
        ("AWS_ENDPOINT_URL", &format!("http://{}", general.addr)),
        ("AWS_ENDPOINT_URL_S3", &cloud.url("")),
    ]);
    cloud.check(&node, S3, &["/bucket"], "/eu-west-3/s3/");
    assert_eq!(general.state().connections, 0);

    let bundle = file(cloud.folder.path(), "bundle.pem", "no certificate");
    let node = cloud.node(&[
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_CA_BUNDLE", &bundle),
    ]);
    cloud.check_unsent(&node, S3, "AWS_CA_BUNDLE");
}
