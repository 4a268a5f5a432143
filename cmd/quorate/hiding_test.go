package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/cli"
)

func TestTopicPurge(t *testing.T) {
	t.Parallel()
	s := startWithBacklog(t)
	for _, queue := range []string{"a --queue 0", "a --queue 1", "b --queue 0", "b --queue 1"} {
		s.OK("group reset g -t T --offset 1 --yes --broker " + queue)
	}
	s.Await(cli.ExitOK, "topic purge T --dry-run", "12 message(s) of T (unread: 8 by group g)", "would purge all 12 message(s)")
	s.Await(cli.ExitUsage, "topic purge T", "--yes")
	s.Await(cli.ExitUsage, "topic purge T --yes --before 1960-01-01", "after 1970")
	require.Contains(t, s.Failure("topic purge T --yes --before 2999-01-01")["error"], "the broker's present time")
	require.Contains(t, s.Failure("topic purge Missing --yes")["error"], "Missing")
	require.Equal(t, "0 0 0 0", column(s.Rows("topic status T"), "min_offset"))

	between := time.Now().UnixMilli() + 1
	require.Eventually(t, func() bool { return time.Now().UnixMilli() > between }, time.Minute, time.Millisecond)
	s.OK("msg send T later -b a -q 0")
	s.Await(cli.ExitOK, "topic ls -o json", `"messages": 13`)
	require.EqualValues(t, 6, s.Object(fmt.Sprint("topic purge T --yes -b a --before ", between))["messages"])
	require.Equal(t, "3 3 0 0", column(s.Rows("topic status T"), "min_offset"))
	require.Equal(t, "1 0 2 2", column(s.Rows("group lag g"), "lag"))

	require.Contains(t, s.OK("topic purge T --yes"), "purged all 7 message(s) of topic T")
	require.Equal(t, "0 0 0 0", column(s.Rows("group lag g"), "lag"))
	require.Empty(t, s.OK("msg tail T --from start --follow=false"))
}

func TestTopicMaxAge(t *testing.T) {
	t.Parallel()
	s := startWithBacklog(t)
	for _, age := range []string{"0", "500ms", "-1h", "soon"} {
		s.Await(cli.ExitUsage, "topic update T --max-age "+age, "such as 90s")
	}
	require.Contains(t, s.OK("topic update T --max-age 7d"), "max-age 7d")
	require.Equal(t, "7d 7d", column(s.Rows("topic show T"), "max_age"))
	s.Await(cli.ExitOK, "topic update T --retention 1h", "to hide them sooner, set max-age")
	exported := s.OK("cluster export")
	require.Contains(t, exported, "max-age: 7d")

	s.Await(cli.ExitOK, "topic purge T --dry-run --before -2s", "would purge 12 message(s)")
	s.Await(cli.ExitUsage, "topic update T --max-age 1s", "hides 6 message(s) of T", "--yes")
	file := filepath.Join(t.TempDir(), "topics.yaml")
	require.NoError(t, os.WriteFile(file, []byte("topics: [{name: T, queues: 2, max-age: 1s}]"), 0o600))
	s.Await(cli.ExitUsage, "cluster apply "+file, "consumers skip the messages that are older than 1s")
	s.OK("cluster apply --yes " + file)
	require.Equal(t, "3 3 3 3", column(s.Rows("topic status T"), "min_offset"))
	s.OK("topic update T --max-age none")
	require.Equal(t, "0 0 0 0", column(s.Rows("topic status T"), "min_offset"))

	s.OK("topic create U -b a --max-age 90m")
	s.Await(cli.ExitOK, "topic route U")
	require.Contains(t, s.OK("topic create U -b b"), "max-age 90m")
	s.OK("topic create V --max-age none")
}
