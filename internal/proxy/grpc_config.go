package proxy

import (
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/memlimit"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// grpcClientBytes is the memory per client that the default limit allows. An idle push consumer with TLS keeps about 75 KB, half
	// of it in the stacks of six goroutines. The rest is for garbage and for messages.
	grpcClientBytes = 128 << 10
	// grpcClientsDefaultMax is the largest value of proxyGrpcClientsMax.
	grpcClientsDefaultMax = 1_000_000
)

// GRPCConfig configures the gRPC service. Keys that begin with "proxy" are Quorate's; the others have RocketMQ's names.
type GRPCConfig struct {
	Port int `conf:"grpcServerPort,important" bounds:"0..65535"` // for the caller that opens the listener

	BodyBytesMax      int  `conf:"maxMessageSize" bounds:"1..1073741824"`               // of one message
	RequestBytesMax   int  `conf:"grpcMaxInboundMessageSize" bounds:"1024..2147483647"` // of one RPC; at least maxMessageSize + 1 MiB applies
	PropertyBytesMax  int  `conf:"maxUserPropertySize" bounds:"1..2147483647"`          // of a message's user properties together
	PropertiesMax     int  `conf:"userPropertyMaxNum" bounds:"1..2147483647"`           // user properties of one message
	MessageGroupBytes int  `conf:"maxMessageGroupSize" bounds:"2..2147483647"`          // a message group must be shorter
	CheckMessageType  bool `conf:"enableTopicMessageTypeCheck"`                         // typed topics refuse other types
	SendAttempts      int  `conf:"grpcClientProducerMaxAttempts" bounds:"1..1000"`      // sent to producers

	WaitMax      time.Duration `conf:"grpcClientConsumerMaxLongPollingTimeoutMillis,ms" bounds:"1..600000"` // of one receive
	ReceiveBatch int           `conf:"grpcClientConsumerLongPollingBatchSize" bounds:"1..2147483647"`       // sent to push consumers; at most 256 apply
	Invisible    time.Duration `conf:"defaultInvisibleTimeMills,ms" bounds:"100..43200000"`                 // for push consumers, and each renewal
	InvisibleMax time.Duration `conf:"maxInvisibleTimeMills,ms" bounds:"1..2147483647"`                     // that a client may request
	AutoRenew    bool          `conf:"enableProxyAutoRenew"`                                                // renew push consumers' messages
	RenewMax     time.Duration `conf:"renewMaxTimeMillis,ms" bounds:"1..2147483647"`                        // renewal stops this long after delivery
	ClientExpiry time.Duration `conf:"channelExpiredTimeout,ms" bounds:"1000..2147483647"`                  // a client without any call is offline

	ClientsMax  int `conf:"proxyGrpcClientsMax" bounds:"0..1000000"`    // producers and consumers; also bounds Telemetry streams; see clientsMax
	CallsMax    int `conf:"proxyGrpcCallsMax" bounds:"1..1000000"`      // unary RPCs in flight
	ReceivesMax int `conf:"proxyGrpcReceivesMax" bounds:"1..1000000"`   // ReceiveMessage streams in flight
	RenewalsMax int `conf:"proxyGrpcRenewalsMax" bounds:"1..100000000"` // unacknowledged messages of push consumers

	LiteRenewalsMax int `conf:"maxLiteRenewNumPerChannel" bounds:"0..2147483647"` // of one lite push consumer; 0 means no limit

	// These refuse what RocketMQ refuses by default. Their zero values, which are the defaults, refuse nothing.
	DelayMax            time.Duration `conf:"maxDelayTimeMills,ms" bounds:"0..3153600000000"`                      // of a delivery time
	RecoveryMax         time.Duration `conf:"maxTransactionRecoverySecond,s" bounds:"0..2147483647"`               // before a transaction's first check
	InvisibleMin        time.Duration `conf:"minInvisibleTimeMillsForRecv,ms" bounds:"0..2147483647"`              // of a receive without renewal
	WaitMin             time.Duration `conf:"grpcClientConsumerMinLongPollingTimeoutMillis,ms" bounds:"0..600000"` // of one receive
	CountTagAndKeys     bool          `conf:"proxyGrpcCountTagAndKeys"`                                            // toward PropertyBytesMax
	RefuseUnknownTopics bool          `conf:"proxyGrpcRefuseUnknownTopics"`                                        // instead of creating them
}

// DefaultGRPCConfig returns the defaults.
func DefaultGRPCConfig() GRPCConfig {
	return GRPCConfig{
		Port: 8081, BodyBytesMax: 4 << 20, RequestBytesMax: 32 << 20, PropertyBytesMax: 16 << 10, PropertiesMax: 128,
		MessageGroupBytes: 64, CheckMessageType: true, SendAttempts: 3,
		WaitMax: 20 * time.Second, ReceiveBatch: protocol.WidePopMax, Invisible: time.Minute, InvisibleMax: 12 * time.Hour, AutoRenew: true,
		RenewMax: 3 * time.Hour, ClientExpiry: 2 * time.Minute,
		CallsMax: 10_000, ReceivesMax: 20_000, RenewalsMax: 200_000, LiteRenewalsMax: 100,
	}
}

// clientsMax returns ClientsMax, or if that is 0, a limit that follows the memory of the process.
func (c GRPCConfig) clientsMax() int {
	if c.ClientsMax > 0 {
		return c.ClientsMax
	}
	return int(memlimit.Budget(grpcClientsDefaultMax*grpcClientBytes, 1) / grpcClientBytes)
}

// Validate reports settings that cannot work.
func (c GRPCConfig) Validate() error {
	sizes := min(c.BodyBytesMax, c.RequestBytesMax, c.PropertyBytesMax, c.PropertiesMax, c.MessageGroupBytes)
	counts := min(c.SendAttempts, c.ReceiveBatch, c.CallsMax, c.ReceivesMax, c.RenewalsMax)
	if min(sizes, counts) <= 0 || min(c.WaitMax, c.Invisible, c.InvisibleMax, c.RenewMax, c.ClientExpiry) < time.Millisecond {
		return errors.New("every gRPC limit and duration must be positive; start from DefaultGRPCConfig")
	}
	if min(c.DelayMax, c.RecoveryMax, c.InvisibleMin, c.WaitMin) < 0 || min(c.LiteRenewalsMax, c.ClientsMax) < 0 {
		return errors.New("a gRPC limit is negative; use 0 for no limit")
	}
	return nil
}
