package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/internal/terminal"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/tiered"
)

// tierJob is what tier verify and tier restore share: a broker's configuration and its bucket.
type tierJob struct {
	flags    roleFlags
	manifest string

	cfg     broker.Config
	named   bool // brokerName is set
	objects bucket.Bucket
}

func (j *tierJob) addFlags(cmd *cobra.Command) {
	j.flags = roleFlags{role: "broker", takesNamesrv: true, logLevel: slog.LevelWarn, cmd: cmd}
	cmd.Flags().StringVar(&j.manifest, "manifest", "", "`name` of a manifest in the bucket (default the newest)")
	cmd.Flags().StringArrayVar(&j.flags.set, "set", nil, "override a setting with key=value; repeatable")
}

// open reads a file as quorate broker -c does. It does not contact the bucket.
func (j *tierJob) open(file string) error {
	if j.flags.file = file; file == "" {
		return cli.Usagef("CONF is empty; give the broker's configuration file")
	}
	v, err := j.flags.read(nil)
	if err != nil {
		return err
	}
	s := newSettings(v)
	j.named = s.values["brokerName"] != ""
	if j.cfg, err = (embed.Broker{Port: -1, Settings: s.values, Origins: s.origins}).Resolve(j.flags.logger(j.flags.cmd)); err != nil {
		return configError(err)
	}
	if !j.cfg.Tier.On() {
		return cli.Usagef("%s does not set tieredStoreUrl; give the broker.conf of the replica group, or add --set tieredStoreUrl=URL", file)
	}
	j.objects, err = j.cfg.Tier.Bucket.Open(j.cfg.Identity.Name)
	return err
}

func (j *tierJob) options(operation string) tiered.Options {
	return tiered.Options{Manifest: j.manifest, Progress: cli.NewProgress(j.flags.cmd, operation, "bytes")}
}

func (j *tierJob) failure(verb string, err error) error {
	if errors.Is(err, tiered.ErrNoManifest) && !j.named {
		err = fmt.Errorf("%w: it is not set, so the host name was used; add --set brokerName=NAME, which is broker-a for quorate standalone", err)
	}
	return fmt.Errorf("cannot %s %s from %s: %w", verb, j.cfg.Identity.Name, j.cfg.Tier.Bucket.URL, err)
}

// fields has the camelCase keys of tier status.
func (j *tierJob) fields(r tiered.Report) cli.Fields {
	return cli.Fields{
		"brokerName": j.cfg.Identity.Name, "url": j.cfg.Tier.Bucket.URL, "manifest": r.Manifest, "backupTime": r.BackupTime,
		"logBegin": r.LogBegin, "logEnd": r.LogEnd, "records": r.Records, "archivedFiles": r.ArchivedFiles, "objects": r.Objects, "bytes": r.Bytes,
	}
}

func describeBackup(r tiered.Report) []string {
	if r.Manifest == "" { // it is damaged
		return nil
	}
	lines := []string{"  manifest     " + path.Base(r.Manifest)}
	if r.BackupTime == 0 {
		lines = append(lines, "  backup time  none: the backup is off (tieredStoreBackupIntervalMillis=0), so nothing can be restored")
	} else {
		lines = append(lines, fmt.Sprint("  backup time  ", cli.RFC3339(r.BackupTime)),
			fmt.Sprintf("  CommitLog    offsets %d to %d, %d records", r.LogBegin, r.LogEnd, r.Records))
	}
	return append(lines, fmt.Sprintf("  archive      %d CommitLog files", r.ArchivedFiles),
		fmt.Sprintf("  read         %d objects, %s", r.Objects, cli.Size(r.Bytes)))
}

// describeReport is describeBackup with the damage.
func describeReport(r tiered.Report) []string {
	lines := describeBackup(r)
	for _, damage := range r.Damage {
		lines = append(lines, "  damage       "+terminal.Line(damage))
	}
	return lines
}

// emitReport prints a result, and fails if the report has damage.
func emitReport(cmd *cobra.Command, r tiered.Report, result cli.Fields, lines []string) error {
	result["damage"] = append([]string{}, r.Damage...)
	if err := cli.Emit(cmd, result, "%s", strings.Join(lines, "\n")); err != nil || len(r.Damage) == 0 {
		return err
	}
	return cli.ErrReported
}

// NewTierVerify is tier verify.
func NewTierVerify() *cobra.Command {
	var j tierJob
	cmd := &cobra.Command{
		Use: "verify CONF", Short: "Read and check a replica group's backup and archive (exit 1 on damage)", Args: cli.Args(1, "CONF"),
		Long: "Read every object that the manifest lists, and check its checksums and the records of the log. CONF is the broker.conf of any\n" +
			"broker of the group. The command changes nothing and needs no server; the group may be running. It downloads the whole archive.",
		Example: "  quorate tier verify /etc/quorate/broker.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := j.open(args[0]); err != nil {
				return err
			}
			report, err := tiered.Verify(cmd.Context(), j.objects, j.options("verifying"))
			if err != nil {
				return j.failure("verify", err)
			}
			verdict := "no damage found"
			if len(report.Damage) > 0 {
				verdict = "objects are damaged or missing"
			}
			lines := append([]string{fmt.Sprintf("%s at %s: %s", j.cfg.Identity.Name, j.cfg.Tier.Bucket.URL, verdict)}, describeReport(report)...)
			return emitReport(cmd, report, j.fields(report), lines)
		},
	}
	j.addFlags(cmd)
	return cmd
}

// NewTierRestore is tier restore.
func NewTierRestore() *cobra.Command {
	var j tierJob
	var yes bool
	cmd := &cobra.Command{
		Use: "restore CONF", Short: "Fill a stopped broker's empty store from the backup", Args: cli.Args(1, "CONF"),
		Long: "Fill the empty store that the broker.conf CONF names with its replica group's backup. Run it for one broker of the group, as the\n" +
			"user that runs the broker. It needs no server and writes nothing to the bucket. If it is interrupted, run it again.\n\n" +
			"Once the restored broker is master, it takes the bucket over from any group that still runs. For a drill, set\n" +
			"tieredStoreReadOnly=true in CONF, and use other NameServers and Controllers.",
		Example: "  quorate tier restore /etc/quorate/broker.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := j.open(args[0]); err != nil {
				return err
			}
			if err := j.confirm(cmd, yes); err != nil {
				return err
			}
			ctx, stop := cli.UntilSignal(cmd.Context(), func(string) {})
			defer stop()
			report, err := tiered.Restore(ctx, j.objects, j.cfg.Store, j.options("restoring"))
			if err != nil && ctx.Err() != nil {
				err = errors.New("interrupted; run the command again")
			}
			if err != nil {
				return j.failure("restore", err)
			}
			result, steps := j.fields(report), append(j.precautions(report), j.nextSteps()...)
			result["store"], result["nextSteps"] = j.cfg.Store.RootDir, steps
			lines := append([]string{fmt.Sprintf("restored %s into %s", j.cfg.Identity.Name, j.cfg.Store.RootDir)}, describeReport(report)...)
			lines = append(lines, "The store has everything that was confirmed before the backup time. Next:")
			for i, step := range steps {
				lines = append(lines, fmt.Sprintf("  %d. %s", i+1, step))
			}
			return emitReport(cmd, report, result, lines)
		},
	}
	j.addFlags(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask before a restore that takes the bucket over")
	return cmd
}

// confirm also asks in a script, where a drill with a misspelled key would take the bucket from the running group.
func (j *tierJob) confirm(cmd *cobra.Command, yes bool) error {
	if j.cfg.Tier.ReadOnly {
		return nil
	}
	cli.Note(cmd, "warning: the restored broker takes %s over: any group %s that still runs stops backing up and archiving, "+
		"and may lose its archive; for a drill, set tieredStoreReadOnly=true", j.cfg.Tier.Bucket.URL, j.cfg.Identity.Name)
	return cli.Confirm(cmd, yes, "restore "+j.cfg.Identity.Name)
}

// precautions are the steps without which the restored broker would not start, or would lose messages.
func (j *tierJob) precautions(r tiered.Report) (steps []string) {
	if own := j.cfg.Live.Tier.ReservedHours; own < r.ReservedHours && !j.cfg.Tier.ReadOnly {
		steps = append(steps, fmt.Sprintf("Set tieredStoreFileReservedTime=%d on all brokers, as the group had it. With %d, older archived messages are deleted.",
			r.ReservedHours, own))
	}
	if len(r.Damage) > 0 {
		steps = append(steps, "A corrupt record stops the first start. If only its body is damaged, set checkCRCOnRecover=false for that start; "+
			"otherwise see quorate store repair.")
	}
	return steps
}

func (j *tierJob) nextSteps() (steps []string) {
	name, start := j.cfg.Identity.Name, "quorate broker -c "+shellWord(j.flags.file)
	for _, word := range j.flags.set {
		if key, _, _ := strings.Cut(word, "="); strings.HasPrefix(strings.TrimSpace(key), "objectStore") {
			word = key + "=..." // it may be a credential
		}
		start += " --set " + shellWord(word)
	}
	switch {
	case j.cfg.Tier.ReadOnly:
		steps = append(steps, "Check that namesrvAddr and controllerAddr do not name the servers of a running "+name+", and keep tieredStoreReadOnly=true.")
	case j.cfg.Replication.Controller.Enabled:
		steps = append(steps, "If the Controllers survived, stop all brokers of the group and run: quorate node forget "+name+" --controller ADDRESS")
	case j.cfg.Replication.Role == broker.Slave:
		steps = append(steps, "Make this broker the master: set brokerId=0 and a master's brokerRole.")
	}
	return append(steps, "Start this broker first: "+start, "Then start the group's other brokers, if any, with empty stores.")
}
