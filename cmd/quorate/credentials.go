package main

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/acl/credfile"
	"github.com/quorate/quorate/remoting"
)

const (
	credentialsEnvironment = "QUORATE_CREDENTIALS_FILE"
	accessKeyEnvironment   = "QUORATE_ACCESS_KEY"
	secretKeyEnvironment   = "QUORATE_SECRET_KEY"
	clusterKeyEnvironment  = "QUORATE_CLUSTER_KEY_FILE"
)

const credentialsHint = "If access control is on, give credentials with --credentials FILE, or " + accessKeyEnvironment + " and " + secretKeyEnvironment +
	"; `quorate acl check` explains a denial"

// credentials identify the user of a command. The zero value is anonymous.
type credentials struct{ accessKey, secretKey string }

func (c credentials) signer() *remoting.Credentials {
	return remoting.NewCredentials(c.accessKey, c.secretKey)
}

func addCredentialFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().String("credentials", "", "file with accessKey and secretKey, like tools.yml (default $"+accessKeyEnvironment+
		" and $"+secretKeyEnvironment+", else $"+credentialsEnvironment+", else $ROCKETMQ_HOME/conf/tools.yml)")
	cmd.PersistentFlags().String("cluster-key-file", "", "connect as a cluster member, with all rights unless credentials name a user (default $"+clusterKeyEnvironment+")")
}

// optionalFlag returns "" for a flag that the command does not have.
func optionalFlag(cmd *cobra.Command, name string) string {
	if f := cmd.Flag(name); f != nil {
		return f.Value.String()
	}
	return ""
}

func clusterKeyFileOf(cmd *cobra.Command) string {
	return cmp.Or(optionalFlag(cmd, "cluster-key-file"), os.Getenv(clusterKeyEnvironment))
}

// credentialsOf takes the flags, else the environment, else mqadmin's tools.yml.
func credentialsOf(cmd *cobra.Command) (credentials, error) {
	switch inline := (credentials{optionalFlag(cmd, "accessKey"), optionalFlag(cmd, "secretKey")}); { // bench has these flags
	case cmd.Flags().Changed("aclEnable") && optionalFlag(cmd, "aclEnable") == "false":
		return credentials{}, nil
	case (inline.accessKey == "") != (inline.secretKey == ""):
		return credentials{}, usagef("give both -ak and -sk, or neither")
	case inline.accessKey != "":
		return inline, nil
	}
	if file := optionalFlag(cmd, "credentials"); file != "" {
		return loadCredentials(file)
	}
	c := credentials{os.Getenv(accessKeyEnvironment), os.Getenv(secretKeyEnvironment)}
	switch file := os.Getenv(credentialsEnvironment); {
	case (c.accessKey == "") != (c.secretKey == ""):
		return credentials{}, usagef("set both %s and %s, or neither", accessKeyEnvironment, secretKeyEnvironment)
	case c.accessKey != "":
		return c, nil
	case file != "":
		return loadCredentials(file)
	case clusterKeyFileOf(cmd) != "": // RocketMQ ships a tools.yml with a sample user, who would be refused
		return c, nil
	}
	c, err := toolsCredentials()
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, credfile.ErrEmpty) {
		note(cmd, "warning: continuing without credentials: %v", err)
	}
	return c, nil
}

// toolsCredentials reads tools.yml from ROCKETMQ_HOME, which defaults to the parent of the program's directory.
func toolsCredentials() (credentials, error) {
	home := os.Getenv("ROCKETMQ_HOME")
	if home == "" {
		program, err := os.Executable()
		if err != nil {
			return credentials{}, err
		}
		home = filepath.Dir(filepath.Dir(program))
	}
	return loadCredentials(filepath.Join(home, "conf", "tools.yml"))
}

func loadCredentials(file string) (c credentials, err error) {
	if c.accessKey, c.secretKey, err = credfile.Load(file); err != nil {
		return c, usage(err)
	}
	return c, nil
}

// connectionOf returns the TLS settings and credentials that a command connects with.
func connectionOf(cmd *cobra.Command) (remoting.ClientConfig, error) {
	secure, err := clientTLSOf(cmd)
	if err != nil {
		return remoting.ClientConfig{}, err
	}
	c, err := credentialsOf(cmd)
	return remoting.ClientConfig{TLS: secure, Credentials: c.signer()}, err
}
