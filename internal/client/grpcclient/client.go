// Package grpcclient is a minimal client of RocketMQ's gRPC API for the commands try, doctor and bench. Unlike the official
// client it never retries, so its callers see every failure, and it reports the durability of a send.
package grpcclient

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // the protocol prescribes HMAC-SHA1
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// callTimeout bounds a call, apart from the wait of a receive.
	callTimeout      = 30 * time.Second
	responseBytesMax = 32 << 20
)

// Config says where and how to connect.
type Config struct {
	Addr                 string      // host:port
	TLS                  *tls.Config // nil: plaintext
	AccessKey, SecretKey string      // empty: no credentials
}

// Client is one connection. It is safe for concurrent use.
type Client struct {
	conn      *grpc.ClientConn
	api       v2.MessagingServiceClient
	endpoints *v2.Endpoints
	headers   metadata.MD
}

// Error is a response whose status is not OK.
type Error struct {
	Code    v2.Code
	Message string
}

// Error returns the code and the server's message.
func (e *Error) Error() string { return fmt.Sprintf("status %d %s: %s", e.Code, e.Code, e.Message) }

// New returns a client that connects at its first call.
func New(cfg Config) (*Client, error) {
	endpoints, err := Endpoints(cfg.Addr)
	if err != nil {
		return nil, err
	}
	transport := insecure.NewCredentials()
	if cfg.TLS != nil {
		transport = credentials.NewTLS(cfg.TLS)
	}
	conn, err := grpc.NewClient("passthrough:///"+cfg.Addr, grpc.WithTransportCredentials(transport), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(responseBytesMax)))
	if err != nil {
		return nil, fmt.Errorf("gRPC endpoint %s: %w", cfg.Addr, err)
	}
	return &Client{conn: conn, api: v2.NewMessagingServiceClient(conn), endpoints: endpoints, headers: cfg.Headers()}, nil
}

// Headers returns the metadata of a new client.
func (cfg Config) Headers() metadata.MD {
	date := time.Now().UTC().Format("20060102T150405Z")
	headers := metadata.Pairs("x-mq-client-id", "quorate@"+rand.Text(), "x-mq-language", "GO", "x-mq-protocol", "v2",
		"x-mq-client-version", "5.1.4", "x-mq-date-time", date)
	if cfg.AccessKey != "" {
		mac := hmac.New(sha1.New, []byte(cfg.SecretKey))
		mac.Write([]byte(date))
		headers.Set("authorization", fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X", cfg.AccessKey, mac.Sum(nil)))
	}
	return headers
}

// Endpoints converts host:port to the protocol's form.
func Endpoints(addr string) (*v2.Endpoints, error) {
	host, text, err := net.SplitHostPort(addr)
	port, portErr := strconv.ParseUint(text, 10, 16)
	if err != nil || portErr != nil || host == "" || port == 0 {
		return nil, fmt.Errorf("gRPC endpoint %q is not host:port, such as 127.0.0.1:8081", addr)
	}
	scheme := v2.AddressScheme_DOMAIN_NAME
	if ip, err := netip.ParseAddr(host); ip.Is4() {
		scheme = v2.AddressScheme_IPv4
	} else if err == nil {
		scheme = v2.AddressScheme_IPv6
	}
	return &v2.Endpoints{Scheme: scheme, Addresses: []*v2.Address{{Host: host, Port: int32(port)}}}, nil
}

// Close closes the connection and ends its calls.
func (c *Client) Close() error { return c.conn.Close() }

// call returns the context of one call, which the server may hold for wait.
func (c *Client) call(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(metadata.NewOutgoingContext(ctx, c.headers), wait+callTimeout)
}

// check returns the failure of a call, whether of the transport or in the response.
func check(response interface{ GetStatus() *v2.Status }, err error) error {
	if status.Code(err) == codes.Unavailable {
		return fmt.Errorf("%w; check that the server is running and that this is its grpcServerPort", err)
	}
	if err != nil {
		return err
	}
	if s := response.GetStatus(); s.GetCode() != v2.Code_OK {
		return &Error{Code: s.GetCode(), Message: s.GetMessage()}
	}
	return nil
}
