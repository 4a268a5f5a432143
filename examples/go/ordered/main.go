// Command ordered sends the steps of one order to the same queue of the topic "orders".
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
	p, err := rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithGroupName("shop"),
		producer.WithQueueSelector(producer.NewHashQueueSelector()))
	if err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Shutdown()) }()

	for _, step := range []string{"created", "packed", "shipped"} {
		result, err := p.SendSync(ctx, primitive.NewMessage("orders", []byte(step)).WithShardingKey("order-1"))
		if err != nil {
			return err
		}
		if result.Status != primitive.SendOK {
			return fmt.Errorf("not acknowledged: %s", result)
		}
		fmt.Println("sent", step, "to queue", result.MessageQueue.QueueId)
	}
	return nil
}
