package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// The pause before a failed role task restarts doubles between these bounds.
const (
	taskBackoffMin = 100 * time.Millisecond
	taskBackoffMax = 10 * time.Second
)

// roleTask is background work that one broker of a replica group does at a time. Both functions run until their context
// ends, persist their progress before they return, and may be called again afterwards.
type roleTask struct {
	name string
	lead func(context.Context) error // on the master, static or elected
	act  func(context.Context) error // on an acting master, which cannot append to its own log
}

// roleTasks lists the tasks for every replication mode.
func (b *Broker) roleTasks() []roleTask {
	return []roleTask{
		{name: "delays", lead: b.delays.Lead, act: b.delays.Run},
		{name: "timers", lead: b.timers.Lead, act: b.timers.Act},
		{name: "transactions", lead: b.leadTransactions, act: func(ctx context.Context) error { return b.transactions.Act(ctx, b.bridge) }},
	}
}

func (b *Broker) leadTransactions(ctx context.Context) error {
	defer b.transactions.Reset()
	if err := b.transactions.Load(ctx); err != nil {
		return fmt.Errorf("load open transactions: %w", err)
	}
	return b.transactions.Run(ctx)
}

func (b *Broker) runMasterTasks(ctx context.Context) error {
	tasks := append(b.roleTasks(), roleTask{name: "users", lead: b.access.Users.Lead})
	tasks = append(tasks, roleTask{name: "POP", lead: b.popping.Lead}) // an acting master has no log for checkpoints
	if b.locks != nil {                                                // Controller mode, which has no acting master
		tasks = append(tasks, roleTask{name: "queue locks", lead: b.locks.Lead})
	}
	return runTasks(ctx, b.logger, tasks, func(t roleTask) error { return t.lead(ctx) })
}

func (b *Broker) runActingTasks(ctx context.Context) error {
	return runTasks(ctx, b.logger, b.roleTasks(), func(t roleTask) error { return t.act(ctx) })
}

// runTasks runs all tasks until ctx ends and returns their shutdown errors. A task that fails earlier is logged and
// restarted alone: a read error in one must neither stop the others nor last until the next failover.
func runTasks(ctx context.Context, logger *slog.Logger, tasks []roleTask, run func(roleTask) error) error {
	errs := make([]error, len(tasks))
	var wg sync.WaitGroup
	for i, task := range tasks {
		wg.Go(func() {
			for backoff := taskBackoffMin; ; backoff = min(2*backoff, taskBackoffMax) {
				err := run(task)
				if ctx.Err() != nil {
					if err != nil && !errors.Is(err, ctx.Err()) && !errors.Is(err, context.Cause(ctx)) {
						errs[i] = fmt.Errorf("%s: %w", task.name, err)
					}
					return
				}
				logger.Error("background task failed and will be restarted", "task", task.name, "retry_in", backoff, "error", err)
				select {
				case <-time.After(backoff):
				case <-ctx.Done():
					return
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
