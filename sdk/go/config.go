package trandb

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// Config describes a connection. Only Addresses is required.
type Config struct {
	// Addresses are the host:port of gRPC listeners.
	Addresses []string
	// TLSDir has ca.pem and, for mutual TLS, client.pem and client.key.
	TLSDir string
	// Give either User and Password, or Token.
	User, Password, Token string
	Keyspace, Database    string
	// Timeout limits a call, including its retries. A context can shorten it. Zero means 10 seconds.
	Timeout time.Duration
	// PoolSize is the most pooled SQL sessions. Zero means 10.
	PoolSize int
	// DisableDiscovery restricts the client to Addresses.
	DisableDiscovery bool
}

func (c Config) validate() error {
	switch {
	case len(c.Addresses) == 0:
		return errorf(ErrInvalid, "no address given")
	case c.Timeout < 0 || c.PoolSize < 0:
		return errorf(ErrInvalid, "Timeout and PoolSize must not be negative")
	case (c.User == "") != (c.Password == "") || c.User != "" && c.Token != "":
		return errorf(ErrInvalid, "give either a user and a password, or a token")
	}
	for _, address := range c.Addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return errorf(ErrInvalid, "an address must be host:port: %q", address)
		}
	}
	return nil
}

func (c Config) metadata() metadata.MD {
	switch {
	case c.User != "":
		return metadata.Pairs("authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(c.User+":"+c.Password)))
	case c.Token != "":
		return metadata.Pairs("authorization", "Bearer "+c.Token)
	}
	return metadata.MD{}
}

func (c Config) credentials() (credentials.TransportCredentials, error) {
	if c.TLSDir == "" {
		return insecure.NewCredentials(), nil
	}
	authority, err := os.ReadFile(filepath.Join(c.TLSDir, "ca.pem"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, errorf(ErrInvalid, "ca.pem in %s has no certificate", c.TLSDir)
	}

	certificate := filepath.Join(c.TLSDir, "client.pem")
	if _, err := os.Stat(certificate); !errors.Is(err, fs.ErrNotExist) {
		pair, err := tls.LoadX509KeyPair(certificate, filepath.Join(c.TLSDir, "client.key"))
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return credentials.NewTLS(config), nil
}

func dial(address string, security credentials.TransportCredentials) (*grpc.ClientConn, error) {
	// The passthrough resolver looks the host up at each connection, so a node that moves is found at once.
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(security),
		grpc.WithDisableRetry(),
		grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(256<<20)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}))
}
