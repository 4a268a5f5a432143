package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
)

// restoreJob is backup restore.
type restoreJob struct {
	tierJob

	yes, dryRun, partial bool
	topic, target        string
	skip                 int64
}

// NewBackupRestore is backup restore.
func NewBackupRestore() *cobra.Command {
	var j restoreJob
	cmd := &cobra.Command{
		Use: "restore CONF", Short: "Restore a replica group into an empty store, or one topic into the running cluster", Args: cli.Args(1, "CONF"),
		Long: "Fill the empty store that the broker.conf CONF names with its replica group's backup. Run it for one broker of the replica group, as the\n" +
			"user that runs the broker. It needs no server and writes nothing to the bucket. If it is interrupted, run it again, and it resumes.\n" +
			"Once the restored broker is master, it takes the bucket over, and any replica group of that name that still runs refuses sends.\n\n" +
			"With --topic, it changes no store. It sends that topic's messages from the backup to the replica group's running master instead.\n\n" +
			"The exit code is 1 if anything is missing: a piece of the log, an archived object, or the key of the passwords.",
		Example: "  quorate backup restore /etc/quorate/broker.conf\n  quorate backup restore /etc/quorate/broker.conf --at -2h --topic orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := j.checkFlags(cmd); err != nil {
				return err
			}
			if err := j.open(args[0]); err != nil {
				return err
			}
			if j.topic != "" {
				return j.restoreTopic(cmd)
			}
			return j.restoreGroup(cmd)
		},
	}
	j.addFlags(cmd)
	cli.AddTargetFlag(cmd)
	flags := cmd.Flags()
	flags.BoolVarP(&j.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&j.dryRun, "dry-run", false, "say what would be restored, and change nothing")
	flags.BoolVar(&j.partial, "partial", false, "give up what lost pieces of the log held, and restore the rest")
	flags.StringVar(&j.topic, "topic", "", "send the messages of this `topic` into the running cluster")
	flags.StringVar(&j.target, "as", "", "with --topic: the `topic` to send them to (default the same)")
	flags.Int64Var(&j.skip, "skip", 0, "with --topic: leave out the first `N` messages, which an interrupted run has sent")
	return cmd
}

func (j *restoreJob) checkFlags(cmd *cobra.Command) error {
	switch given := cmd.Flags().Changed; {
	case given("topic") && j.topic == "", given("as") && j.target == "":
		return cli.Usagef("--topic and --as need the name of a topic")
	case j.topic == "" && (given("as") || given("skip")):
		return cli.Usagef("--as and --skip need --topic")
	case j.topic != "" && j.partial:
		return cli.Usagef("--topic always sends what is intact, so it takes no --partial")
	case j.skip < 0:
		return cli.Usagef("--skip must not be negative")
	}
	return nil
}

var errDryRun = errors.New("dry run")

// interruptible runs work until a signal. ask calls a question with the default handling of signals, which end it at once.
func interruptible(cmd *cobra.Command, work func(ctx context.Context, ask func(func() error) error) error) (interrupted bool, err error) {
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	var release func()
	listen := func() {
		signals, stop := cli.UntilSignal(cmd.Context(), func(string) {})
		detach := context.AfterFunc(signals, cancel)
		release = func() { detach(); stop() }
	}
	listen()
	defer func() { release() }()
	err = work(ctx, func(question func() error) error {
		release()
		defer listen()
		return question()
	})
	return err != nil && ctx.Err() != nil, err
}

func (j *restoreJob) restoreGroup(cmd *cobra.Command) error {
	var report backupformat.Report
	var refused error
	interrupted, err := interruptible(cmd, func(ctx context.Context, ask func(func() error) error) (err error) {
		o := j.options("restoring")
		o.Drill, o.Partial = j.cfg.Tier.ReadOnly, j.partial
		o.Chosen = func(r backupformat.Report) error {
			refused = ask(func() error { return j.confirm(cmd, r) })
			return refused
		}
		report, err = backupformat.Restore(ctx, j.objects, j.cfg.Store, o)
		return err
	})
	result, name, root := j.fields(report), j.cfg.Identity.Name, j.cfg.Store.RootDir
	result["store"], result["restored"] = root, err == nil
	locked := j.checkPasswords(&report)
	switch {
	case errors.Is(err, errDryRun):
		lines := append([]string{fmt.Sprintf("would restore %s into %s", name, root)}, describeReport(report)...)
		return emitReport(cmd, report, result, append(lines, "Nothing was changed (--dry-run). quorate backup verify checks the objects."))
	case refused != nil:
		return refused
	case interrupted:
		return j.failure("restore", errors.New("interrupted; run the command again, and it resumes"))
	case errors.Is(err, backupformat.ErrLogIncomplete):
		lines := append([]string{fmt.Sprintf("the restore of %s into %s is unfinished: %v", name, root, err)}, describeReport(report)...)
		return emitReport(cmd, report, result, append(lines, lostPieces,
			"Put the objects back and run the command again, or add --partial to restore everything else."))
	case err != nil && backupformat.CheckRestored(vfs.OS(), root) != nil:
		return j.failure("restore", fmt.Errorf("%w; run the command again, and it resumes", err))
	case err != nil:
		return j.failure("restore", err)
	}
	url := j.cfg.Tier.Bucket.URL
	j.addClusterSettings() // the restored ones
	steps := slices.Concat(j.precautions(report, locked), j.nextSteps())
	if other := j.cfg.Tier.Bucket.URL; other != url {
		steps = slices.Insert(steps, 0, fmt.Sprintf("The restored cluster settings have tieredStoreUrl=%s, which outranks the file. To use %s, set "+
			"clusterConfigIgnore=tieredStoreUrl on all brokers until you have changed that with quorate cluster config set.", other, url))
	}
	if report.LostFiles > 0 && !j.cfg.Tier.ReadOnly {
		steps = append(steps, "Consumers stop at the lost objects of the archive. Put those back, or run: quorate backup accept-loss "+name)
	}
	result["nextSteps"] = steps
	lines := append([]string{fmt.Sprintf("restored %s into %s", name, root)}, describeReport(report)...)
	switch {
	case len(report.Damage) == 0:
		lines = append(lines, "The store has everything that was confirmed before the backup time. Next:")
	case j.partial:
		lines = append(lines, lostPieces, "The restore is not whole. Next:")
	default:
		lines = append(lines, "The restore is not whole. Next:")
	}
	for i, step := range steps {
		lines = append(lines, fmt.Sprintf("  %d. %s", i+1, step))
	}
	return emitReport(cmd, report, result, lines)
}

const lostPieces = "The archive replaces the messages of lost pieces where it has them. Besides those listed as lost, such a piece may have " +
	"held the last messages of any queue, pending delayed and timer messages, acknowledgements, and the state of LMQs and lite topics. " +
	"One without its state starts again empty; its messages remain in the parent topic."

// confirm also asks in a script, where a drill with a misspelled key would take the bucket from the running group.
func (j *restoreJob) confirm(cmd *cobra.Command, r backupformat.Report) error {
	if !j.cfg.Tier.ReadOnly {
		cli.Note(cmd, "warning: the restored broker takes %s over: any replica group %s that still runs refuses sends, stops backing up and archiving, "+
			"and may lose its archive; for a drill, use quorate backup drill", j.cfg.Tier.Bucket.URL, j.cfg.Identity.Name)
		if r.NewerTime > 0 {
			cli.Note(cmd, "warning: this returns %s to %v, and loses every message and change from then until %v (about %s of CommitLog), in all topics",
				j.cfg.Identity.Name, cli.RFC3339(r.BackupTime), cli.RFC3339(r.NewerTime), units.FormatSize(r.NewerBytes))
		}
	}
	if j.dryRun {
		return cmp.Or(backupformat.CheckEmpty(cmd.Context(), j.cfg.Store), errDryRun)
	}
	return cli.Confirm(cmd, j.yes || j.cfg.Tier.ReadOnly, "restore "+j.cfg.Identity.Name+" into "+j.cfg.Store.RootDir)
}

// precautions are the steps without which the restored broker would not start, or would lose messages or users.
func (j *tierJob) precautions(r backupformat.Report, locked bool) (steps []string) {
	if own := j.cfg.Live.Tier.ReservedHours; own < r.ReservedHours && !j.cfg.Tier.ReadOnly {
		steps = append(steps, fmt.Sprintf("Set tieredStoreFileReservedTime=%d on all brokers, as the replica group had it. With %d, older archived messages are deleted.",
			r.ReservedHours, own))
	}
	if r.HasLMQs && (!j.cfg.Light.Enabled || !j.cfg.Light.MultiDispatch) {
		steps = append(steps, "Set enableLmq=true and enableMultiDispatch=true on all brokers. The backup has LMQs or lite topics, which need both keys.")
	}
	if r.InvalidRecords > 0 {
		steps = append(steps, "A corrupt record stops the first start. If only its body is damaged, set checkCRCOnRecover=false for that start; "+
			"otherwise see quorate store repair.")
	}
	if locked {
		steps = append(steps, "Give all brokers the replica group's former key. Without it, set each password again after the start; see docs/operations/restore.md.")
	}
	return steps
}

func (j *tierJob) nextSteps() (steps []string) {
	name, start := j.cfg.Identity.Name, "quorate broker -c "+shellWord(j.flags.file)
	saved, _ := clustersettings.Load(vfs.OS(), j.cfg.Store.RootDir, j.cfg.Identity.Cluster) // addClusterSettings has reported a failure
	for _, word := range j.flags.set {
		key, value, _ := strings.Cut(word, "=")
		if shared, set := saved.Accepted[key]; set && shared == value {
			continue // on the command line, it would override later changes of the cluster setting
		}
		if strings.HasPrefix(strings.TrimSpace(key), "objectStore") {
			word = key + "=..." // it may be a credential
		}
		start += " --set " + shellWord(word)
	}
	switch {
	case j.cfg.Tier.ReadOnly:
		return append(steps, "Check that namesrvAddr and controllerAddr do not name the servers of a running "+name+", and that bindAddress=127.0.0.1 "+
			"or ACL protects the messages. This store never writes to the bucket.", "To read it with clients, start a broker on it: "+start)
	case j.cfg.Replication.Controller.Enabled:
		steps = append(steps, "If the Controllers survived and still know the replica group, stop all brokers of the replica group and run: quorate cluster forget "+name+" --controller ADDRESS")
	case j.cfg.Replication.Role == config.Slave:
		steps = append(steps, "Make this broker the master: set brokerId=0 and a master's brokerRole.")
	}
	return append(steps, "Start this broker first: "+start, "Then start the replica group's other brokers, if any, with empty stores.")
}
