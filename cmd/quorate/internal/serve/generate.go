package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/clusterauth"
	"github.com/quorate/quorate/internal/conf/clusterconf"
)

const generatedText = `Wrote:
  %s

Each host's files belong in %s. Start its servers from there:
  quorate namesrv -c namesrv.conf
  quorate controller -c controller.conf
  quorate broker -c broker.conf
  quorate proxy -c proxy.conf (optional, on port 8080: hides failovers from its clients)
Keep cluster.key secret: it grants full access. Commands that administer NameServers or Controllers need --cluster-key-file.
Clients use NAMESRV_ADDR='%s'`

func NewGenerateCommand() *cobra.Command {
	return cli.Noun("generate", "Generate deployment files", newGenerateConfigCommand(), newGenerateKeyCommand())
}

func newGenerateKeyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "key", Short: "Print a new random key for clusterKeyFile", Args: cli.Args(0, ""),
		Example: "  (umask 077; quorate generate key >> cluster.key)",
		RunE: func(cmd *cobra.Command, _ []string) error {
			key := strings.TrimSpace(clusterauth.NewKey())
			return cli.Emit(cmd, cli.Fields{"key": key}, "%s", key)
		},
	}
}

func newGenerateConfigCommand() *cobra.Command {
	var spec clusterconf.Spec
	var dir string
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Write the configuration of a three-host cluster that survives the loss of any one host",
		Long: "Write one directory per host with namesrv.conf, controller.conf, broker.conf, proxy.conf and the shared cluster.key.\n" +
			"A send is acknowledged once two brokers have it on disk. Existing files are never overwritten.\n" +
			"With three loopback addresses, the cluster runs on this machine from the output directory.",
		Example: "  quorate generate config --hosts mq1,mq2,mq3\n  quorate generate config --hosts 127.0.0.1,127.0.0.2,127.0.0.3 --dir trial",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.Usagef("unexpected argument %q: separate hosts with commas, as in --hosts a,b,c", args[0])
			}
			result, err := clusterconf.Write(dir, spec)
			switch {
			case errors.Is(err, clusterconf.ErrSpec):
				return cli.Usage(err)
			case errors.Is(err, fs.ErrExist):
				return fmt.Errorf("%w; nothing was written: move it away or choose another --dir", err)
			case err != nil:
				return fmt.Errorf("%w; choose a writable directory with --dir", err)
			}
			return cli.Emit(cmd, result, generatedText, strings.Join(result.Files, "\n  "), result.ConfigDir, result.NameServers)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&spec.Hosts, "hosts", nil, "three host names or IP addresses, separated by commas")
	flags.StringVar(&dir, "dir", "quorate-cluster", "output directory")
	flags.StringVar(&spec.Cluster, "cluster", "DefaultCluster", "cluster name")
	flags.StringVar(&spec.BrokerName, "broker-name", "broker-a", "name of the replica group")
	flags.StringVar(&spec.ConfigDir, "config-dir", "", "directory of these files on each host (default "+clusterconf.DefaultConfigDir+")")
	flags.StringVar(&spec.DataDir, "data-dir", "", "data directory on each host (default "+clusterconf.DefaultDataDir+")")
	return cmd
}
