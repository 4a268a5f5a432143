// Command producer sends a tagged message, a batch and a delayed message to the topic "orders".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func main() {
	nameServer := flag.String("n", "127.0.0.1:9876", "NameServer address")
	flag.Parse()
	rlog.SetLogLevel("error")
	if err := run(context.Background(), []string{*nameServer}); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, nameServers []string) (err error) {
	p, err := rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithGroupName("shop"))
	if err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Shutdown()) }()

	for _, batch := range [][]*primitive.Message{
		{order("book").WithTag("paid").WithKeys([]string{"order-1"})},
		{order("pen"), order("ink")},
		{order("reminder").WithDelayTimeLevel(1)}, // Level 1 is one second.
	} {
		result, err := p.SendSync(ctx, batch...)
		if err != nil {
			return err
		}
		// A flush or replication timeout is a status, not an error.
		if result.Status != primitive.SendOK {
			return fmt.Errorf("not acknowledged: %s", result)
		}
		fmt.Println("sent to queue", result.MessageQueue.QueueId)
	}
	return nil
}

func order(body string) *primitive.Message { return primitive.NewMessage("orders", []byte(body)) }
