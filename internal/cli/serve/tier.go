package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/broker/operate/liveconfig"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/cli/terminal"
	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/objectstore/bucket"
	"github.com/quorate/quorate/internal/protocol"
)

// tierJob is what the backup commands that need no server share: a broker's configuration and its bucket.
type tierJob struct {
	flags            roleFlags
	manifest, atText string

	at       time.Time
	settings settings
	cfg      config.Config
	objects  bucket.Bucket
}

func (j *tierJob) addConfigFlags(cmd *cobra.Command) {
	j.flags = roleFlags{role: "broker", takesNamesrv: true, logLevel: slog.LevelWarn, cmd: cmd}
	cmd.Flags().StringArrayVar(&j.flags.set, "set", nil, "override a setting with key=value; repeatable")
}

func (j *tierJob) addFlags(cmd *cobra.Command) {
	j.addConfigFlags(cmd)
	cmd.Flags().StringVar(&j.manifest, "manifest", "", "`name` of a manifest or restore point in the bucket (default the newest manifest)")
	cmd.Flags().StringVar(&j.atText, "at", "", "use the last restore point or backup up to this `time`: -2h, a date and time, or epoch milliseconds")
}

// parseChoice refuses an empty value, which an unset variable of a script would turn into the newest state.
func (j *tierJob) parseChoice() (err error) {
	switch flags := j.flags.cmd.Flags(); {
	case flags.Changed("manifest") && j.manifest == "":
		return cli.Usagef("--manifest is empty; give a name from quorate backup ls")
	case flags.Changed("at") && j.manifest != "":
		return cli.Usagef("give either --at or --manifest")
	case flags.Changed("at"):
		j.at, err = cli.ParseTime(j.atText)
	}
	return err
}

// open reads a file as quorate broker -c does. It does not contact the bucket.
func (j *tierJob) open(file string) error {
	if j.flags.file = file; file == "" {
		return cli.Usagef("CONF is empty; give the broker's configuration file")
	}
	if err := j.parseChoice(); err != nil {
		return err
	}
	v, err := j.flags.read(nil)
	if err != nil {
		return err
	}
	s := newSettings(v)
	j.settings = s
	if j.cfg, err = node.Resolve(node.Broker{Port: -1, Settings: s.values, Origins: s.origins}, j.flags.logger(j.flags.cmd)); err != nil {
		return configError(err)
	}
	j.addClusterSettings()
	if !j.cfg.Tier.On() {
		return cli.Usagef("%s does not set tieredStoreUrl, nor does its store have it as a cluster setting; give the broker.conf of the replica "+
			"group, or add --set tieredStoreUrl=URL and the bucket's other keys, which quorate cluster config get prints", file)
	}
	j.objects, err = j.cfg.Tier.Bucket.Open(j.cfg.Identity.Name)
	return err
}

// addClusterSettings puts those of the configuration's store on top, as a start would.
func (j *tierJob) addClusterSettings() {
	var err error
	if j.cfg, err = liveconfig.Stored(j.cfg, j.settings.origins); err != nil {
		cli.Note(j.flags.cmd, "warning: using only the configuration file, without the cluster settings: %v", err)
	}
}

func (j *tierJob) options(operation string) backupformat.Options {
	return backupformat.Options{
		Manifest: j.manifest, At: j.at, Progress: cli.NewProgress(j.flags.cmd, operation, "bytes"),
		Retrying: func(err error) { cli.Note(j.flags.cmd, "warning: waiting for the bucket: %v", err) },
	}
}

func (j *tierJob) failure(verb string, err error) error {
	if errors.Is(err, backupformat.ErrNoManifest) && j.settings.values["brokerName"] == "" {
		err = fmt.Errorf("%w: it is not set, so the host name was used; add --set brokerName=NAME, which is broker-a for quorate standalone", err)
	}
	return fmt.Errorf("cannot %s %s from %s: %w", verb, j.cfg.Identity.Name, j.cfg.Tier.Bucket.URL, err)
}

// checkPasswords adds to the damage if the configuration cannot decrypt the backup's passwords, and reports whether it has.
func (j *tierJob) checkPasswords(r *backupformat.Report) (locked bool) {
	content := r.Files["config/aclUsers.json"]
	if content == nil {
		return false
	}
	switch users, err := j.cfg.Auth.LockedUsers(content, j.settings.values["clusterKeyFile"], j.cfg.Store.RootDir); {
	case err != nil:
		r.Damage = append(r.Damage, "cannot check the key of the passwords: "+err.Error())
	case len(users) > 0:
		r.Damage = append(r.Damage, fmt.Sprintf("no key of this configuration decrypts the passwords of these users, so they are locked out: %s; "+
			"use the replica group's clusterKeyFile or innerClientAuthenticationCredentials, or the config/aclKeys.json of its store", strings.Join(users, ", ")))
	default:
		return false
	}
	return true
}

// fields has the camelCase keys of backup status.
func (j *tierJob) fields(r backupformat.Report) cli.Fields {
	return cli.Fields{
		"brokerName": j.cfg.Identity.Name, "url": j.cfg.Tier.Bucket.URL, "manifest": r.Manifest, "backupTime": r.BackupTime,
		"logBegin": r.LogBegin, "logEnd": r.LogEnd, "records": r.Records, "archivedFiles": r.ArchivedFiles, "objects": r.Objects, "bytes": r.Bytes,
	}
}

func describeBackup(r backupformat.Report) []string {
	if r.Manifest == "" { // it is damaged
		return nil
	}
	lines := []string{"  manifest     " + path.Base(r.Manifest)}
	if r.BackupTime == 0 {
		lines = append(lines, "  backup time  none: the backup is off (tieredStoreBackupIntervalMillis=0), so nothing can be restored")
	} else {
		lines = append(lines, fmt.Sprint("  backup time  ", cli.RFC3339(r.BackupTime)),
			fmt.Sprintf("  CommitLog    offsets %d to %d", r.LogBegin, r.LogEnd)+cli.Only(r.Objects > 0, fmt.Sprintf(", %d records", r.Records)))
	}
	return append(lines, fmt.Sprintf("  archive      %d CommitLog files", r.ArchivedFiles),
		fmt.Sprintf("  read         %d objects, %s", r.Objects, units.FormatSize(r.Bytes)))
}

// describeReport is describeBackup with the damage.
func describeReport(r backupformat.Report) []string {
	lines := describeBackup(r)
	for _, damage := range r.Damage {
		lines = append(lines, "  damage       "+terminal.Line(damage))
	}
	for _, lost := range r.Lost {
		lines = append(lines, "  lost         "+terminal.Line(cli.QueueRange(lost.Topic, lost.QueueID, lost.From, lost.To-1)))
	}
	return lines
}

// emitReport prints a result, and fails if the report has damage.
func emitReport(cmd *cobra.Command, r backupformat.Report, result cli.Fields, lines []string) error {
	lost := []protocol.LostMessages{}
	for _, l := range r.Lost {
		lost = append(lost, protocol.LostMessages{Topic: l.Topic, QueueID: l.QueueID, First: l.From, Last: l.To - 1})
	}
	result["damage"], result["lost"] = append([]string{}, r.Damage...), lost
	if err := cli.Emit(cmd, result, "%s", strings.Join(lines, "\n")); err != nil || len(r.Damage) == 0 {
		return err
	}
	return cli.ErrReported
}

// NewBackupList is backup ls.
func NewBackupList() *cobra.Command {
	var j tierJob
	cmd := &cobra.Command{
		Use: "ls CONF", Short: "List a replica group's restore points", Args: cli.Args(1, "CONF"),
		Long: "List the states that restore --at can return to, the oldest first, and check that the bucket has their objects. CONF is the\n" +
			"broker.conf of any broker of the replica group. The command needs no server. It exits with 1 if one of them lacks an object.",
		Example: "  quorate backup ls /etc/quorate/broker.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := j.open(args[0]); err != nil {
				return err
			}
			all, err := backupformat.List(cmd.Context(), j.objects)
			if err != nil {
				return j.failure("list the restore points of", err)
			}
			return printPoints(cmd, all)
		},
	}
	j.addConfigFlags(cmd)
	return cmd
}

func printPoints(cmd *cobra.Command, all []backupformat.Listed) (err error) {
	t, rows, damaged := cli.NewTable("time", "kind", "log size", "archived files", "name", "damage"), []cli.Fields{}, false
	for _, p := range all {
		kind := "manifest"
		if damaged = damaged || p.Damage != ""; p.Point {
			kind = "restore point"
		}
		t.Add(cli.RFC3339Cell(p.Time), kind, units.FormatSize(p.LogEnd-p.LogBegin), p.ArchivedFiles, path.Base(p.Name), cli.OrDash(p.Damage))
		rows = append(rows, cli.Fields{
			"backupTime": p.Time, "restorePoint": p.Point, "manifest": p.Name, "logBegin": p.LogBegin, "logEnd": p.LogEnd,
			"archivedFiles": p.ArchivedFiles, "damage": p.Damage,
		})
	}
	if cli.WantsJSON(cmd) {
		err = cli.PrintJSON(cmd.OutOrStdout(), rows)
	} else {
		err = t.Print(cmd)
	}
	if err == nil && damaged {
		return cli.ErrReported
	}
	return err
}

// NewBackupVerify is backup verify.
func NewBackupVerify() *cobra.Command {
	var j tierJob
	cmd := &cobra.Command{
		Use: "verify CONF", Short: "Read and check a replica group's backup and archive (exit 1 on damage)", Args: cli.Args(1, "CONF"),
		Long: "Read every object that the manifest lists, and check its checksums, the records of the log, and that CONF has the key of the\n" +
			"passwords. CONF is the broker.conf of any broker of the replica group. The command changes nothing and needs no server; the replica group may be\n" +
			"running. It downloads the whole archive.",
		Example: "  quorate backup verify /etc/quorate/broker.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := j.open(args[0]); err != nil {
				return err
			}
			report, err := backupformat.Verify(cmd.Context(), j.objects, j.options("verifying"))
			if err != nil {
				return j.failure("verify", err)
			}
			verdict := "no damage found"
			if len(report.Damage) > 0 {
				verdict = "objects are damaged or missing"
			}
			if j.checkPasswords(&report) && len(report.Damage) == 1 {
				verdict = "the objects are intact, but the passwords cannot be restored"
			}
			lines := append([]string{fmt.Sprintf("%s at %s: %s", j.cfg.Identity.Name, j.cfg.Tier.Bucket.URL, verdict)}, describeReport(report)...)
			return emitReport(cmd, report, j.fields(report), lines)
		},
	}
	j.addFlags(cmd)
	return cmd
}
