package broker_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/protocol"
)

func TestLosingAMetadataFileLosesNoChange(t *testing.T) {
	for how, lose := range map[string]func(file string) error{
		"removed":    os.Remove,
		"emptied":    func(file string) error { return os.Truncate(file, 0) },
		"incomplete": func(file string) error { return os.Truncate(file, 40) },
		"misspelled": func(file string) error { return os.WriteFile(file, []byte(`{"offsetTabel":{}}`), 0o600) },
	} {
		t.Run(how, func(t *testing.T) {
			n := startWithoutAutoGroups(t)
			n.must(&protocol.UpdateAndCreateSubscriptionGroupRequest{}, []byte(`{"groupName":"first"}`), nil)
			n.restart()
			n.must(&protocol.UpdateAndCreateSubscriptionGroupRequest{}, []byte(`{"groupName":"g"}`), nil)
			n.consumedTwoOfTen()
			n.stop()
			for _, name := range []string{"topics.json", "subscriptionGroup.json", "consumerOffset.json"} {
				file := filepath.Join(n.cfg.Store.RootDir, "config", name)
				backup, err := os.ReadFile(file + ".bak")
				require.NoError(t, err)
				require.NotRegexp(t, `"(T|g|T@g)"`, string(backup), "the backup of %s must lack the last change", name)
				later := time.Now().Add(time.Hour) // as in a copied store
				require.NoError(t, os.Chtimes(file+".bak", later, later))
				require.NoError(t, lose(file))
			}
			for range 2 {
				n.start()
				require.Contains(t, n.table().TopicConfigTable, "T")
				require.Equal(t, map[string]int64{"T@g": 2}, n.firstQueueOffsets())
				require.Len(t, n.pull("g", "T", 2), 8)
				n.stop()
			}
		})
	}
}

func TestRemovingARejectedEditReturnsToTheLastSavedTable(t *testing.T) {
	n := start(t, config(t))
	n.createTopic("T", 1)
	n.stop()
	file := filepath.Join(n.cfg.Store.RootDir, "config", "topics.json")
	for _, edit := range []string{`{"topicConfigTable":{"T":{"perm":"x"}}}`, `{"topicConfigTable":{"T":{"perm":"y"}}}`} {
		require.NoError(t, os.WriteFile(file, []byte(edit), 0o600))
		_, err := broker.New(n.cfg, broker.Deps{Logger: slog.New(slog.DiscardHandler)})
		require.ErrorContains(t, err, "topics.json")
	}
	require.NoError(t, os.Remove(file))
	n.start()
	require.Contains(t, n.table().TopicConfigTable, "T")
}

func TestMisspelledTableWithoutABackupStopsTheStart(t *testing.T) {
	n := start(t, config(t))
	n.createTopic("T", 1)
	n.stop()
	file := filepath.Join(n.cfg.Store.RootDir, "config", "topics.json")
	require.NoError(t, os.RemoveAll(file+".bak"))
	require.NoError(t, os.WriteFile(file, []byte(`{"topicConfigTabel":{}}`), 0o600))
	_, err := broker.New(n.cfg, broker.Deps{Logger: slog.New(slog.DiscardHandler)})
	require.ErrorContains(t, err, "topics.json has no topicConfigTable field")
}

func TestEmptyObjectWithACommentEmptiesATable(t *testing.T) {
	n := start(t, config(t))
	n.createTopic("T", 1)
	n.stop()
	require.NoError(t, os.WriteFile(filepath.Join(n.cfg.Store.RootDir, "config", "topics.json"), []byte("// emptied at 10:30\n{}"), 0o600))
	n.start()
	require.NotContains(t, n.table().TopicConfigTable, "T")
}

func TestTableFieldMayHaveAnySpellingThatRocketMQReads(t *testing.T) {
	n := start(t, config(t))
	n.stop()
	edit := `{"Topic_Config-Table":{"T":{"topicName":"T","readQueueNums":1,"writeQueueNums":1,"perm":6}}}`
	require.NoError(t, os.WriteFile(filepath.Join(n.cfg.Store.RootDir, "config", "topics.json"), []byte(edit), 0o600))
	n.start()
	require.Contains(t, n.table().TopicConfigTable, "T")
}

// A copy that is left would make a member of a replica group wait for the file again.
func TestStartWithoutAnOffsetFileRemovesItsCopy(t *testing.T) {
	n := start(t, config(t))
	n.consumedTwoOfTen() // an unused store gets the file at once
	n.stop()
	file := filepath.Join(n.cfg.Store.RootDir, "config", "delayOffset.json")
	require.NoError(t, os.RemoveAll(file))
	require.NoError(t, os.RemoveAll(file+".bak"))
	require.FileExists(t, file+".copy")
	b, err := broker.New(n.cfg, broker.Deps{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoFileExists(t, file+".copy")
	require.NoError(t, b.Close())
}

func TestEventOfAnEmptiedOffsetFileClaimsNoCopy(t *testing.T) {
	n := start(t, config(t))
	n.stop()
	require.NoError(t, os.WriteFile(filepath.Join(n.cfg.Store.RootDir, "config", "consumerOffset.json"), []byte("{}"), 0o600))
	n.start()
	var list protocol.EventList
	events := string(n.must(&protocol.ListEventsRequest{}, nil, &list).Body)
	require.Contains(t, events, "starts without its offsets")
	require.NotContains(t, events, "good copy")
}
