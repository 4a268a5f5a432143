package compat

import (
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

// Each client is a user of its own, so the counters show that a proxy's work is charged to the original caller.
func TestSynchronousProducersSeeNoErrorUnderAQuota(t *testing.T) {
	t.Parallel()
	const rate, threads, messages, secret = 10, 8, 32, "test-secret"
	server, java := startProtectedGRPC(t), openJava(t, javapeer.V5)
	require.NoError(t, java.Compile(t.Context(), t.TempDir(), "java/Throttled.java"))
	concurrently := func(send func() error) error {
		errs := make([]error, threads)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() {
				for range messages / threads {
					errs[i] = errors.Join(errs[i], send())
				}
			})
		}
		wg.Wait()
		return errors.Join(errs...)
	}
	overGRPC := func(endpoint string) func(*testing.T, string) error {
		return func(t *testing.T, user string) error {
			r := newSDKRig(t, server.cluster, endpoint)
			r.credentials = credentials.SessionCredentials{AccessKey: user, AccessSecret: secret}
			p := r.producer(rmq.WithTopics("greetings"), rmq.WithMaxAttempts(1))
			return concurrently(func() error {
				_, err := p.Send(t.Context(), &rmq.Message{Topic: "greetings", Body: []byte(user)})
				return err
			})
		}
	}
	for user, run := range map[string]func(t *testing.T, user string) error{
		"java-client": func(t *testing.T, user string) error {
			_, err := java.Run(t.Context(), t.TempDir(), "Throttled", nil, "",
				server.nameServer, "greetings", user, secret, strconv.Itoa(threads), strconv.Itoa(messages))
			return err
		},
		"go-client": func(t *testing.T, user string) error {
			p := newProducer(t, server.cluster, producer.WithRetry(0), producer.WithCredentials(primitive.Credentials{AccessKey: user, SecretKey: secret}))
			return concurrently(func() error {
				_, err := p.SendSync(t.Context(), newMessage("greetings", user))
				return err
			})
		},
		"grpc-client":  overGRPC(server.endpoint),
		"grpc-proxied": overGRPC(startGRPCProxy(t, server.nameServer).endpoint),
	} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			r := newSDKRig(t, server.cluster, server.endpoint)
			r.env = server.env
			r.must("admin", "createUser", "-b", r.broker, "-u", user, "-p", secret)
			r.must("acl", "rule", "set", user, "Pub", "Topic:greetings")
			r.must("quota", "set", "User:"+user, "--send-rate", strconv.Itoa(rate))
			began := time.Now()
			require.NoError(t, run(t, user))
			require.GreaterOrEqual(t, time.Since(began), (messages-rate)*time.Second/rate)

			out, err := r.command("quota", "ls", "-o", "json")
			require.NoError(t, err)
			var rows []struct {
				Resource         string
				Delayed, Refused int
			}
			require.NoError(t, json.Unmarshal([]byte(out), &rows))
			delayed := 0
			for _, row := range rows {
				if row.Resource == "User:"+user {
					delayed = row.Delayed
					require.Zero(t, row.Refused)
				}
			}
			require.Positive(t, delayed)
		})
	}
}
