// Command grpc sends a message to the topic "greetings" with RocketMQ 5's gRPC client, then receives and acknowledges it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const topic = "greetings"

func main() {
	config := rmq.Config{
		Endpoint:    "127.0.0.1:8081",
		Credentials: &credentials.SessionCredentials{AccessKey: os.Getenv("ACCESS_KEY"), AccessSecret: os.Getenv("SECRET_KEY")},
	}
	if len(os.Args) > 1 {
		config.Endpoint = os.Args[1]
	}
	id, err := send(context.Background(), config)
	if err == nil {
		err = receiveUntil(context.Background(), config, id)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func send(ctx context.Context, config rmq.Config) (id string, err error) {
	producer, err := rmq.NewProducer(&config, rmq.WithTopics(topic)) // Without a topic, Start never returns.
	if err != nil {
		return "", err
	}
	if err := producer.Start(); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, producer.GracefulStop()) }()

	receipts, err := producer.Send(ctx, &rmq.Message{Topic: topic, Body: []byte("hello from go")})
	if err != nil {
		return "", err
	}
	fmt.Println("sent", receipts[0].MessageID)
	return receipts[0].MessageID, nil
}

func receiveUntil(ctx context.Context, config rmq.Config, id string) (err error) {
	config.ConsumerGroup = "greeter-go"
	consumer, err := rmq.NewSimpleConsumer(&config, rmq.WithSimpleAwaitDuration(5*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{topic: rmq.SUB_ALL}))
	if err != nil {
		return err
	}
	if err := consumer.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, consumer.GracefulStop()) }()

	for done := false; !done; {
		// A message that is not acknowledged within 30 seconds is delivered again.
		messages, err := consumer.Receive(ctx, 16, 30*time.Second)
		if status, ok := errors.AsType[*rmq.ErrRpcStatus](err); ok && status.Code == int32(v2.Code_MESSAGE_NOT_FOUND) {
			continue
		}
		if err != nil {
			return err
		}
		for _, m := range messages {
			fmt.Printf("received %s\n", m.GetBody())
			if err := consumer.Ack(ctx, m); err != nil {
				return err
			}
			done = done || m.GetMessageId() == id
		}
	}
	return nil
}
