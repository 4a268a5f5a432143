// Command priority sends three jobs to the priority topic "jobs", and receives the most urgent first.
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

const topic = "jobs"

func main() {
	config := rmq.Config{
		Endpoint:    "127.0.0.1:8081",
		Credentials: &credentials.SessionCredentials{AccessKey: os.Getenv("ACCESS_KEY"), AccessSecret: os.Getenv("SECRET_KEY")},
	}
	if len(os.Args) > 1 {
		config.Endpoint = os.Args[1]
	}
	err := send(context.Background(), config)
	if err == nil {
		err = receive(context.Background(), config)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func send(ctx context.Context, config rmq.Config) (err error) {
	producer, err := rmq.NewProducer(&config, rmq.WithTopics(topic))
	if err != nil {
		return err
	}
	if err := producer.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, producer.GracefulStop()) }()

	for _, priority := range []int32{1, 3, 2} {
		job := &rmq.Message{Topic: topic, Body: fmt.Append(nil, "job-", priority)}
		if err := job.SetPriority(priority); err != nil {
			return err
		}
		if _, err := producer.Send(ctx, job); err != nil {
			return err
		}
	}
	return nil
}

func receive(ctx context.Context, config rmq.Config) (err error) {
	config.ConsumerGroup = "workers"
	consumer, err := rmq.NewSimpleConsumer(&config, rmq.WithSimpleAwaitDuration(5*time.Second),
		rmq.WithSimpleSubscriptionExpressions(map[string]*rmq.FilterExpression{topic: rmq.SUB_ALL}))
	if err != nil {
		return err
	}
	if err := consumer.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, consumer.GracefulStop()) }()

	for left := 3; left > 0; {
		jobs, err := consumer.Receive(ctx, 1, 30*time.Second)
		if status, ok := errors.AsType[*rmq.ErrRpcStatus](err); ok && status.Code == int32(v2.Code_MESSAGE_NOT_FOUND) {
			continue
		}
		if err != nil {
			return err
		}
		for _, job := range jobs {
			fmt.Printf("received %s\n", job.GetBody())
			if err := consumer.Ack(ctx, job); err != nil {
				return err
			}
			left--
		}
	}
	return nil
}
