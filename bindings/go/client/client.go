// Package client connects a control plane to the admin API of a libstorpool cluster.
package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"

	storpool "libstorpool/storpool/v1"
)

const (
	defaultPort    = "7480"
	maxAnswerBytes = 256 << 20
)

// Config says how to reach a cluster.
type Config struct {
	// Addresses lists all metadata daemons, as "host" or "host:port".
	Addresses []string
	// Token is the output of "storpoolctl token NAME create".
	Token string
	// Authority is the PEM output of "storpoolctl access authority".
	// If it is nil, the system's certificate authorities are trusted.
	Authority []byte
}

// Client has every method of the admin API. Goroutines may share it.
type Client struct {
	storpool.AdminClient
	connection *grpc.ClientConn
}

// Dial connects over TLS and checks the token. The context limits only this call.
//
// Every metadata daemon forwards requests to the leader, so the client takes turns among those
// that it can reach. During a failover it repeats a call, until the call's context ends, if that
// cannot apply a change twice. Streams are not resumed.
func Dial(ctx context.Context, config Config, options ...grpc.DialOption) (*Client, error) {
	if len(config.Addresses) == 0 {
		return nil, errors.New("storpool: Config.Addresses lists no metadata daemon")
	}
	security := &tls.Config{MinVersion: tls.VersionTLS12}
	if config.Authority != nil {
		security.RootCAs = x509.NewCertPool()
		if !security.RootCAs.AppendCertsFromPEM(config.Authority) {
			return nil, errors.New("storpool: Config.Authority holds no PEM certificate")
		}
	}
	reconnect := backoff.DefaultConfig
	reconnect.MaxDelay = 3 * time.Second
	connection, err := grpc.DialContext(ctx, "storpool:///metadata", append([]grpc.DialOption{
		grpc.WithResolvers(resolverOf(config.Addresses)),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: 5 * time.Second}),
		// The server allows a ping every five minutes. Timeout also limits unacknowledged TCP data.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 6 * time.Minute, Timeout: 5 * time.Second}),
		grpc.WithTransportCredentials(credentials.NewTLS(security)),
		grpc.WithPerRPCCredentials(bearer(strings.TrimSpace(config.Token))),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true), grpc.MaxCallRecvMsgSize(maxAnswerBytes)),
		grpc.WithChainUnaryInterceptor(retry),
	}, options...)...)
	if err != nil {
		return nil, fmt.Errorf("storpool: %w", err)
	}
	client := &Client{storpool.NewAdminClient(connection), connection}
	if _, err := client.AccessStatus(ctx, &storpool.AccessStatusRequest{}, grpc.WaitForReady(false)); err != nil {
		connection.Close()
		return nil, fmt.Errorf("storpool: connecting to %s: %w", strings.Join(config.Addresses, ", "), err)
	}
	return client, nil
}

// Close disconnects, and cancels the calls in progress.
func (c *Client) Close() error { return c.connection.Close() }

// APIError returns the cluster's description of a failed call, or nil if the cluster gave none.
func APIError(err error) *storpool.ApiError {
	for _, detail := range status.Convert(err).Details() {
		if described, ok := detail.(*storpool.ApiError); ok {
			return described
		}
	}
	return nil
}

func resolverOf(addresses []string) resolver.Builder {
	var state resolver.State
	for _, address := range addresses {
		address = strings.TrimSpace(address)
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host, port = strings.Trim(address, "[]"), defaultPort
		}
		address = net.JoinHostPort(host, port)
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address, ServerName: address})
	}
	builder := manual.NewBuilderWithScheme("storpool")
	builder.InitialState(state)
	return builder
}

type bearer string

func (token bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(token)}, nil
}

func (bearer) RequireTransportSecurity() bool { return true }
