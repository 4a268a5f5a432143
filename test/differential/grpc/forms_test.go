package grpc

import (
	"bytes"
	"compress/zlib"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/types/known/durationpb"
)

// form is how one SDK's requests differ from the Java SDK's, according to its source.
type form struct {
	name      string
	metadata  []string
	namespace string
	settings  func(*pb.Settings)
	message   func(*pb.Message)
	receive   func(*pb.ReceiveMessageRequest)
}

const (
	language = "x-mq-language"
	version  = "x-mq-client-version"
	dateTime = "x-mq-date-time"
	compact  = "20250101T000000Z"
)

// forms begins with the plain form.
var forms = []form{
	{name: "java", metadata: []string{language, "JAVA", version, "5.2.0", dateTime, compact, "x-mq-protocol", "v2", "x-mq-namespace", ""}},
	{
		name: "go",
		metadata: []string{
			language, "GO", version, "5.1.4", dateTime, compact, "x-mq-protocol", "v2",
			"authorization", "MQv2-HMAC-SHA1 Credential=//Rocketmq, SignedHeaders=x-mq-date-time, Signature=00",
		},
		receive: func(r *pb.ReceiveMessageRequest) {
			if !r.GetAutoRenew() {
				r.LongPollingTimeout = nil
			}
		},
	},
	{
		name: "python",
		metadata: []string{
			language, "PYTHON", version, "5.1.2", dateTime, compact, "x-mq-protocol", "GRPC_V2", "x-mq-namespace", "",
			"authorization", "MQv2-HMAC-SHA1 Credential=, SignedHeaders=x-mq-date-time, Signature=00",
		},
	},
	{
		name: "cpp", metadata: []string{language, "CPP", version, "5.1.1", dateTime, compact, "x-mq-namespace", ""},
		settings: func(s *pb.Settings) {
			s.BackoffPolicy = nil
			if p := s.GetPublishing(); p != nil {
				p.MaxBodySize, p.ValidateMessageType = 4<<20, false
			} else if s.GetClientType() == pb.ClientType_SIMPLE_CONSUMER {
				s.GetSubscription().LongPollingTimeout = nil
			}
		},
		message: func(m *pb.Message) {
			sys := m.GetSystemProperties()
			if at := sys.GetDeliveryTimestamp(); at != nil {
				sys.DeliveryAttempt = new(int32(at.AsTime().UnixMilli())) // sic
			}
			if len(m.GetBody()) == compressibleBytes { // zlib under the name GZIP
				var out bytes.Buffer
				w := zlib.NewWriter(&out)
				_, _ = w.Write(m.GetBody()) // writes to a bytes.Buffer cannot fail
				_ = w.Close()
				m.Body, sys.BodyEncoding = out.Bytes(), pb.Encoding_GZIP
			}
		},
		receive: func(r *pb.ReceiveMessageRequest) {
			if r.GetAutoRenew() {
				r.LongPollingTimeout, r.InvisibleDuration = nil, durationpb.New(30*time.Second)
			}
		},
	},
	{name: "csharp", namespace: "tenant", metadata: []string{language, "DOTNET", version, "5.2.1", dateTime, compact, "x-mq-namespace", "tenant"}},
	{
		name: "rust", metadata: []string{language, "RUST", version, "5.0.0", dateTime, "2025-01-01T00:00:00.5+08:00", "x-mq-protocol-version", "2.0.0"},
		settings: func(s *pb.Settings) {
			s.AccessPoint, s.BackoffPolicy = nil, nil
			if sub := s.GetSubscription(); sub != nil {
				if sub.Fifo = new(false); s.GetClientType() == pb.ClientType_SIMPLE_CONSUMER {
					sub.Subscriptions = nil
				}
			}
		},
	},
	{
		name: "node", metadata: []string{language, "HTTP", version, "1.0.8", dateTime, compact, "x-mq-protocol", "v2"},
		settings: func(s *pb.Settings) { s.BackoffPolicy = nil },
	},
}
