package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed/quoratetest"
)

func TestSetConsumeMode(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.ok("topic create orders")
	require.Empty(t, c.rows("group modes billing"))
	c.ok("group set-mode billing orders pop --share 2")
	require.Subset(t, c.rows("group modes billing")[0], fields{"topic": "orders", "mode": "POP", "share": 2.0})
	c.ok("admin setConsumeMode -c DefaultCluster -g billing -t orders -m PULL")
	require.Equal(t, "PULL", c.rows("group modes billing")[0]["mode"])
	require.Equal(t, "usage", c.failure("group set-mode billing orders push")["kind"])
}
