// Command transaction commits one message to the topic "orders" and rolls back another.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"sync"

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

// payments stands for the application's database.
type payments struct{ accepted sync.Map }

// ExecuteLocalTransaction runs after the broker has stored the half message.
func (p *payments) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if string(m.Body) == "declined" {
		return primitive.RollbackMessageState
	}
	p.accepted.Store(string(m.Body), true)
	return primitive.CommitMessageState
}

// CheckLocalTransaction runs when the broker did not receive the decision.
func (p *payments) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	if _, ok := p.accepted.Load(string(m.Body)); ok {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

func run(ctx context.Context, nameServers []string) (err error) {
	p, err := rocketmq.NewTransactionProducer(&payments{}, producer.WithNameServer(nameServers), producer.WithGroupName("payments"))
	if err != nil {
		return err
	}
	if err := p.Start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Shutdown()) }()

	// A real producer keeps running, so that the broker can check undecided transactions.
	for _, body := range []string{"charged", "declined"} {
		result, err := p.SendMessageInTransaction(ctx, primitive.NewMessage("orders", []byte(body)))
		if err != nil {
			return err
		}
		fmt.Println(body, "committed:", result.State == primitive.CommitMessageState)
	}
	return nil
}
