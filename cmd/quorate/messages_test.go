package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/internal/clitest"
)

func pipeTo(t *testing.T, s clitest.Session, input, words string) error {
	root := newRoot(true)
	root.SetIn(strings.NewReader(input))
	root.SetOut(io.Discard)
	root.SetArgs(append(strings.Fields(words), "-n", s.Namesrv))
	return root.ExecuteContext(t.Context())
}

// printed runs a command that prints messages, and joins one field of each.
func printed(t *testing.T, s clitest.Session, words, field string) string {
	t.Helper()
	var rows []cli.Fields
	for line := range strings.Lines(s.OK(words + " -o json")) {
		rows = append(rows, nil)
		require.NoError(t, json.Unmarshal([]byte(line), &rows[len(rows)-1]))
	}
	return column(rows, field)
}

func TestSendLinesAndReadOneQueue(t *testing.T) {
	t.Parallel()
	s := startWithBacklog(t)
	require.NoError(t, pipeTo(t, s, "\ufeffone\r\n\ntwo\nthree", "msg send T --lines -b b -q 1"))
	require.NoError(t, pipeTo(t, s, "four\nfive", "msg send T - -b b -q 1"))
	require.Equal(t, "one two three four\nfive", printed(t, s, "msg tail T -b b -q 1 --offset 3 -c 4", "body_text"))
	require.Equal(t, "0 0 0 0 0 0", printed(t, s, "msg tail T --queue 0 --from 0 --follow=false", "queue"))
	require.ErrorContains(t, pipeTo(t, s, "ok\n"+strings.Repeat("x", 17<<20), "msg send T - --lines"), "stopped at line 2")
	s.Await(cli.ExitUsage, "msg send T body --lines")
	s.Await(cli.ExitUsage, "msg tail T --offset 0", "4 are selected")
	s.Await(cli.ExitUsage, "msg tail T -b a -q 0 --offset 99", "is outside")
	require.Equal(t, "not-found", s.Failure("msg tail T --queue 2")["kind"])
}

func TestConsumeCommitsExactlyWhatItPrints(t *testing.T) {
	t.Parallel()
	s := startWithBacklog(t)
	seen := map[string]bool{}
	for _, step := range []struct {
		flags string
		total int
	}{{"--count 4", 4}, {"--count 1", 5}, {"--follow=false", 12}, {"--follow=false", 12}} {
		for id := range strings.FieldsSeq(printed(t, s, "msg consume T --group g "+step.flags, "offset_id")) {
			require.False(t, seen[id], "delivered twice")
			seen[id] = true
		}
		require.Len(t, seen, step.total)
	}
	s.OK("group reset g -t T -b a -q 1 --offset 1 -y")
	require.Equal(t, "1 2", printed(t, s, "msg consume T --group g --follow=false", "offset"))
	require.Equal(t, "0 0 0 0", column(s.Rows("group lag g"), "lag"))
	for group, isNew := range map[string]bool{"g": false, "misspelt": true} {
		_, _, stderr := s.Run("msg consume T --follow=false --group " + group)
		require.Equal(t, isNew, strings.Contains(stderr, "is new"), stderr)
	}
}

func TestGetFindsTheIDThatSendPrints(t *testing.T) {
	t.Parallel()
	s := startWithBacklog(t)
	for _, flags := range []string{"", "--delay 1h", "--delay-level 18"} {
		s.Await(cli.ExitOK, fmt.Sprint("msg get ", s.Object("msg send T needle " + flags)["unique_key"]), "needle")
	}
	s.Await(cli.ExitOK, fmt.Sprint("ack explain ", s.Object("msg send T m")["unique_key"]), "topic T")
	require.Equal(t, "not-found", s.Failure("msg get " + strings.Repeat("F", 32))["kind"])
	s.Await(cli.ExitUsage, "msg get order-1042", "needs --topic")
}
