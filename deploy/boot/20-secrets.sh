# shellcheck shell=bash
# Reads secrets with the instance's identity. Credentials reach curl on standard input, because arguments are visible to all users.

metadata() {
    request --noproxy '*' "${METADATA_URL:-http://169.254.169.254}/$1" "${@:2}"
}

secret_aws() {
    local session role path=latest/meta-data/iam/security-credentials
    session="X-aws-ec2-metadata-token: $(metadata latest/api/token -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60')"
    role=$(metadata "$path/" -H @- <<<"$session")
    metadata "$path/$role" -H @- <<<"$session" |
        jq -er '"user = \"\(.AccessKeyId):\(.SecretAccessKey)\"", "header = \"X-Amz-Security-Token: \(.Token)\""' |
        request --config - --aws-sigv4 "aws:amz:$REGION:secretsmanager" --data "{\"SecretId\":\"$SECRET_PREFIX$1\"}" \
            -H 'Content-Type: application/x-amz-json-1.1' -H 'X-Amz-Target: secretsmanager.GetSecretValue' \
            "${STORE_URL:-https://secretsmanager.$REGION.amazonaws.com}/" | jq -ej .SecretString
}

with_token() {
    jq -er '"Authorization: Bearer \(.access_token)"' | request -H @- "$1"
}

secret_gcp() {
    metadata computeMetadata/v1/instance/service-accounts/default/token -H 'Metadata-Flavor: Google' |
        with_token "${STORE_URL:-https://secretmanager.googleapis.com}/v1/$SECRET_PREFIX$1/versions/latest:access" |
        jq -er .payload.data | base64 -d
}

# The prefix is VAULT/CLIENT_ID.
secret_azure() {
    local query="api-version=2018-02-01&resource=https%3A%2F%2Fvault.azure.net&client_id=${SECRET_PREFIX#*/}"
    metadata "metadata/identity/oauth2/token?$query" -H 'Metadata: true' |
        with_token "${STORE_URL:-https://${SECRET_PREFIX%/*}.vault.azure.net}/secrets/$1?api-version=7.4" | jq -ej .value
}

fetch_secrets() (
    umask 077
    install -d -m 750 -g trandb "$SECRETS"
    cd "$SECRETS" || exit
    for name in settings admin-password join-token storage-key backup-key ca-seed; do
        "secret_$CLOUD" "$name" >partial
        # Anybody could derive the certificate authority from an empty seed.
        grep -q '[^[:space:]]' partial || { echo "trandb-boot: the secret $name is empty" >&2; exit 1; }
        mv partial "$name"
    done
    chown trandb admin-password join-token storage-key
)
