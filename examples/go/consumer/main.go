// Command consumer prints the messages of the topic "orders", in order within each queue, until it is interrupted.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func main() {
	nameServer := flag.String("n", "127.0.0.1:9876", "NameServer address")
	tags := flag.String("tags", "*", "tag expression, such as 'paid || refunded'")
	flag.Parse()
	rlog.SetLogLevel("error")
	if err := run(context.Background(), []string{*nameServer}, *tags); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, nameServers []string, tags string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()

	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(nameServers), consumer.WithGroupName("warehouse"),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithConsumerOrder(true))
	if err != nil {
		return err
	}
	if err := c.Subscribe("orders", consumer.MessageSelector{Type: consumer.TAG, Expression: tags}, handle); err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	<-ctx.Done()
	return c.Shutdown()
}

func handle(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, m := range messages {
		fmt.Printf("received %s\n", m.Body)
	}
	return consumer.ConsumeSuccess, nil // SuspendCurrentQueueAMoment would retry.
}
