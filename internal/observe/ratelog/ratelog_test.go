package ratelog_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/observe/ratelog"
)

func TestAFewOfAMessagePassAndTheRestIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		l := ratelog.New(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelDebug}))).With("component", "x")
		for i := range 1000 {
			l.With("n", i).Warn("again")
		}
		l.Error("another")
		require.Equal(t, 10, strings.Count(b.String(), "msg=again"))
		require.Equal(t, 1, strings.Count(b.String(), "further="))
		require.Contains(t, b.String(), "msg=another")
		b.Reset()
		time.Sleep(time.Minute)
		l.Warn("again")
		require.Contains(t, b.String(), "not_logged_before=990")
		b.Reset()
		l.Warn("again")
		require.NotContains(t, b.String(), "not_logged_before")
		b.Reset()
		for range 100 {
			l.Debug("again")
		}
		require.Equal(t, 100, strings.Count(b.String(), "msg=again"))
	})
}

func TestManyMessagesAreBoundedTogether(t *testing.T) {
	var b bytes.Buffer
	l := ratelog.New(slog.New(slog.NewTextHandler(&b, nil)))
	for i := range 20000 {
		l.Warn(fmt.Sprint("m", i)) //nolint:sloglint // what must not happen
	}
	require.LessOrEqual(t, strings.Count(b.String(), "\n"), 1024+10)
}
