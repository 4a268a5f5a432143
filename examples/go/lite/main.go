// Command lite sends to two lite topics of "chat", and receives only the one to which it subscribes.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const topic = "chat"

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
		err = receive(config)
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

	for _, line := range [][2]string{{"ann", "hello"}, {"bob", "unheard"}, {"ann", "bye"}} {
		m := &rmq.Message{Topic: topic, Body: []byte(line[1])}
		m.SetLiteTopic(line[0])
		if _, err := producer.Send(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func receive(config rmq.Config) (err error) {
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	listener := &rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
		fmt.Printf("received %s %s\n", m.GetLiteTopic(), m.GetBody())
		if string(m.GetBody()) == "bye" {
			finish()
		}
		return rmq.SUCCESS
	}}
	config.ConsumerGroup = "agents"
	// A message that is not consumed within 30 seconds is delivered again.
	consumer, err := rmq.NewLitePushConsumer(&config, rmq.NewLitePushConsumerConfig(topic, 30*time.Second), rmq.WithPushMessageListener(listener))
	if err != nil {
		return err
	}
	if err := consumer.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, consumer.GracefulStop()) }()

	if err := consumer.SubscribeLite("ann"); err != nil {
		return err
	}
	<-done
	return nil
}
