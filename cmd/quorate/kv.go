package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
)

func NewKVCommand() *cobra.Command {
	cmd := Noun("kv", "Manage NameServer key-value config", newKVGet(), newKVSet(), newKVDelete())
	AddTargetFlag(cmd)
	return cmd
}

func newKVGet() *cobra.Command {
	return &cobra.Command{
		Use: "get NAMESPACE [KEY]", Short: "Show one value, or a whole namespace", Args: cobra.RangeArgs(1, 2),
		Example: "  quorate kv get ORDER_TOPIC_CONFIG orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				if len(args) == 2 {
					value, err := a.KV(ctx, args[0], args[1])
					if err != nil {
						return err
					}
					return Emit(cmd, Fields{"namespace": args[0], "key": args[1], "value": value}, "%s", value)
				}
				pairs, err := a.KVs(ctx, args[0])
				if err != nil {
					return err
				}
				t := NewTable("key", "value")
				for _, key := range SortedKeys(pairs) {
					t.Add(key, pairs[key])
				}
				return t.Print(cmd)
			})
		},
	}
}

func newKVSet() *cobra.Command {
	return &cobra.Command{
		Use: "set NAMESPACE KEY VALUE", Short: "Set a value on every NameServer", Args: Args(3, "NAMESPACE KEY VALUE"),
		Example: "  quorate kv set ORDER_TOPIC_CONFIG orders broker-a:8",
		RunE: func(cmd *cobra.Command, args []string) error {
			return WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				if err := a.PutKV(ctx, args[0], args[1], args[2]); err != nil || !WantsJSON(cmd) {
					return err
				}
				return PrintJSON(cmd.OutOrStdout(), Fields{"namespace": args[0], "key": args[1], "value": args[2]})
			})
		},
	}
}

func newKVDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAMESPACE KEY", Short: "Delete a key from every NameServer", Args: Args(2, "NAMESPACE KEY"),
		Example: "  quorate kv delete ORDER_TOPIC_CONFIG orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				if err := a.DeleteKV(ctx, args[0], args[1]); err != nil || !WantsJSON(cmd) {
					return err
				}
				return PrintJSON(cmd.OutOrStdout(), Fields{"namespace": args[0], "key": args[1], "deleted": true})
			})
		},
	}
}
