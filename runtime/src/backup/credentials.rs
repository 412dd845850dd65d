//! Selects the credential source of a bucket from the node's environment.
//!
//! The library falls back to the machine's metadata service whenever its settings are incomplete. So each function returns the complete
//! settings of exactly one source, or an error. The identity of a machine or pod needs `credentials=instance`.

use object_store::aws::AmazonS3ConfigKey as Amazon;
use object_store::azure::AzureConfigKey as Azure;
use object_store::gcp::GoogleConfigKey as Google;
use std::collections::BTreeMap;
use trandb_cluster::jobs::S3Credentials;

type Settings<Key> = Result<Vec<(Key, String)>, String>;

/// Environment variables. An empty one counts as unset.
pub(super) struct Environment(pub(super) BTreeMap<String, String>);

impl Environment {
    pub(super) fn of_this_process() -> Self {
        let variables = std::env::vars_os();
        Self(
            variables
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
                .collect(),
        )
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).filter(|value| !value.is_empty()).cloned()
    }

    /// The value of the first of these variables that is set.
    pub(super) fn first(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| self.get(name))
    }

    /// The same for a URL.
    pub(super) fn endpoint(&self, names: &[&str]) -> Result<Option<String>, String> {
        self.first(names).map(checked_endpoint).transpose()
    }

    /// Whether a variable has this value, in any case.
    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.0.get(name).is_some_and(|set| set.eq_ignore_ascii_case(value))
    }

    /// The endpoint of an AWS service, from its own variable or from that of all services.
    pub(super) fn amazon_endpoint(&self, variable: &str) -> Result<Option<String>, String> {
        match self.is("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true") {
            true => Ok(None),
            false => self.endpoint(&[variable, "AWS_ENDPOINT_URL"]),
        }
    }

    /// A variable that the source named by another one needs.
    fn required(&self, name: &str, source: &str) -> Result<Option<String>, String> {
        self.get(name).map(Some).ok_or_else(|| format!("{source} is set on the node, but {name} is not"))
    }
}

pub(super) fn checked_endpoint(endpoint: String) -> Result<String, String> {
    let uri = endpoint.parse::<http::Uri>().ok().filter(|uri| uri.host().is_some());
    match uri.is_some_and(|uri| matches!(uri.scheme_str(), Some("http" | "https"))) {
        true => Ok(endpoint),
        false => Err(format!("the endpoint {endpoint:?} is not an http:// or https:// URL")),
    }
}

fn present<Key>(settings: Vec<(Key, Option<String>)>) -> Vec<(Key, String)> {
    settings.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

/// The same for values that are sent in headers.
fn printable<Key>(settings: Vec<(Key, Option<String>)>) -> Settings<Key> {
    let settings = present(settings);
    match settings.iter().all(|(_, value)| value.bytes().all(|byte| byte.is_ascii_graphic())) {
        true => Ok(settings),
        false => Err("the credentials contain spaces or characters that are not ASCII".to_owned()),
    }
}

fn missing(variables: &str) -> String {
    format!("no credentials: set {variables} on the nodes, or add credentials=instance to the URL")
}

pub(super) fn amazon(
    environment: &Environment,
    uses_instance: bool,
    given: Option<&S3Credentials>,
) -> Settings<Amazon> {
    match given {
        Some(_) if uses_instance => {
            Err("credentials=instance cannot be combined with a credentials file".to_owned())
        }
        Some(S3Credentials { key_id, secret, session_token }) => printable(vec![
            (Amazon::AccessKeyId, Some(key_id.0.clone())),
            (Amazon::SecretAccessKey, Some(secret.0.clone())),
            (Amazon::Token, session_token.as_ref().map(|token| token.0.clone())),
        ]),
        None if uses_instance => amazon_identity(environment),
        None if environment.get("AWS_ACCESS_KEY_ID").is_none() => Err(
            "no S3 credentials: use --s3-credentials-file, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY \
                 on the nodes, or add credentials=instance to the URL"
                .to_owned(),
        ),
        None => printable(vec![
            (Amazon::AccessKeyId, environment.get("AWS_ACCESS_KEY_ID")),
            (Amazon::SecretAccessKey, environment.required("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID")?),
            (Amazon::Token, environment.get("AWS_SESSION_TOKEN")),
        ]),
    }
}

fn amazon_identity(environment: &Environment) -> Settings<Amazon> {
    const WEB_TOKEN: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
    const ROLE: &str = "AWS_ROLE_ARN";
    const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    const POD_TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

    Ok(present(if environment.first(&[WEB_TOKEN, ROLE]).is_some() {
        vec![
            (Amazon::WebIdentityTokenFile, environment.required(WEB_TOKEN, ROLE)?),
            (Amazon::RoleArn, environment.required(ROLE, WEB_TOKEN)?),
            (Amazon::RoleSessionName, environment.get("AWS_ROLE_SESSION_NAME")),
            (Amazon::StsEndpoint, environment.amazon_endpoint("AWS_ENDPOINT_URL_STS")?),
        ]
    } else if let Some(path) = environment.get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        if !path.starts_with('/') {
            return Err("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must start with a slash".to_owned());
        }
        vec![(Amazon::ContainerCredentialsRelativeUri, Some(path))]
    } else if environment.first(&[FULL_URI, POD_TOKEN]).is_some() {
        let uri = environment.required(FULL_URI, POD_TOKEN)?.map(checked_endpoint).transpose()?;
        vec![
            (Amazon::ContainerCredentialsFullUri, uri),
            (Amazon::ContainerAuthorizationTokenFile, environment.required(POD_TOKEN, FULL_URI)?),
        ]
    } else if environment.is("AWS_EC2_METADATA_DISABLED", "true") {
        return Err(
            "credentials=instance needs the machine's role, but AWS_EC2_METADATA_DISABLED is set".to_owned()
        );
    } else {
        let endpoint =
            environment.endpoint(&["AWS_METADATA_ENDPOINT", "AWS_EC2_METADATA_SERVICE_ENDPOINT"])?;
        vec![(Amazon::MetadataEndpoint, endpoint.map(|url| url.trim_end_matches('/').to_owned()))]
    }))
}

/// This reads a file.
pub(super) fn google(environment: &Environment, uses_instance: bool) -> Settings<Google> {
    if !uses_instance {
        if let Some(path) = environment.first(&["GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH"]) {
            return Ok(vec![(Google::ServiceAccount, path)]);
        }
        if let Some(key) = environment.get("GOOGLE_SERVICE_ACCOUNT_KEY") {
            return Ok(vec![(Google::ServiceAccountKey, key)]);
        }
        if let Some(token) = environment.get("GOOGLE_BEARER_TOKEN") {
            return printable(vec![(Google::BearerToken, Some(token))]);
        }
    }
    match environment.get("GOOGLE_APPLICATION_CREDENTIALS") {
        Some(path) => google_file(path),
        None if uses_instance => Ok(Vec::new()),
        None => Err(missing("GOOGLE_APPLICATION_CREDENTIALS or GOOGLE_SERVICE_ACCOUNT")),
    }
}

fn google_file(path: String) -> Settings<Google> {
    let unusable = |problem: String| format!("GOOGLE_APPLICATION_CREDENTIALS: {path}: {problem}");
    let contents = std::fs::read(&path).map_err(|error| unusable(error.to_string()))?;
    let file: serde_json::Value =
        serde_json::from_slice(&contents).map_err(|error| unusable(error.to_string()))?;
    match file["type"].as_str() {
        Some("authorized_user") => Ok(vec![(Google::ApplicationCredentials, path)]),
        Some("service_account") | None => Ok(vec![(Google::ServiceAccount, path)]),
        Some(other) => Err(unusable(format!("the type {other:?} is not supported"))),
    }
}

/// `client_id` is the one in the URL.
pub(super) fn azure(
    environment: &Environment,
    uses_instance: bool,
    client_id: Option<&str>,
) -> Settings<Azure> {
    const SECRET: &str = "AZURE_CLIENT_SECRET";
    const FEDERATED_TOKEN: &str = "AZURE_FEDERATED_TOKEN_FILE";
    let client_id = client_id.map(str::to_owned).or_else(|| environment.get("AZURE_CLIENT_ID"));
    let application = |key: Azure, source: &str| -> Settings<Azure> {
        let client_id = match &client_id {
            Some(id) => Some(id.clone()),
            None => environment.required("AZURE_CLIENT_ID", source)?,
        };
        let authority = environment.endpoint(&["AZURE_AUTHORITY_HOST"])?;
        Ok(present(vec![
            (key, environment.get(source)),
            (Azure::ClientId, client_id),
            (Azure::AuthorityId, environment.required("AZURE_TENANT_ID", source)?),
            (Azure::AuthorityHost, authority.map(|url| url.trim_end_matches('/').to_owned())),
        ]))
    };

    if uses_instance && environment.get(FEDERATED_TOKEN).is_some() {
        application(Azure::FederatedTokenFile, FEDERATED_TOKEN)
    } else if uses_instance {
        let endpoint = environment.endpoint(&["IDENTITY_ENDPOINT", "AZURE_MSI_ENDPOINT"])?;
        Ok(present(vec![(Azure::ClientId, client_id), (Azure::MsiEndpoint, endpoint)]))
    } else if let Some(key) = environment.first(&["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY"]) {
        Ok(vec![(Azure::AccessKey, key)])
    } else if let Some(signature) = environment.first(&["AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY"]) {
        Ok(vec![(Azure::SasKey, signature)])
    } else if let Some(token) = environment.get("AZURE_STORAGE_TOKEN") {
        printable(vec![(Azure::Token, Some(token))])
    } else if environment.get(SECRET).is_some() {
        application(Azure::ClientSecret, SECRET)
    } else {
        Err(missing("AZURE_STORAGE_ACCOUNT_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_CLIENT_SECRET"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of this service is fixed, so no request is sent.
    #[test]
    fn an_ecs_task_role_is_selected_only_on_request() {
        let environment = |path: &str| {
            Environment([("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI".to_owned(), path.to_owned())].into())
        };
        let expected = vec![(Amazon::ContainerCredentialsRelativeUri, "/v2/role".to_owned())];
        assert_eq!(amazon(&environment("/v2/role"), true, None), Ok(expected));
        assert!(amazon(&environment("/v2/role"), false, None).is_err());
        assert!(amazon(&environment(".example/role"), true, None).is_err());
    }

    #[test]
    fn a_disabled_metadata_service_is_not_selected() {
        let environment = Environment([("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned())].into());
        assert!(amazon(&environment, true, None).unwrap_err().contains("AWS_EC2_METADATA_DISABLED"));
    }
}
