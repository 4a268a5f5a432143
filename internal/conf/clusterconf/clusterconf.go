// Package clusterconf generates the configuration files of a three-host cluster. It contacts no host and resolves no name.
package clusterconf

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/quorate/quorate/internal/clusterauth"
)

//go:embed templates
var templates embed.FS

// Default directories on each host. The systemd units use the same ones.
const (
	DefaultConfigDir = "/etc/quorate"
	DefaultDataDir   = "/var/lib/quorate"
)

// Spec describes a cluster.
type Spec struct {
	Hosts      []string
	Cluster    string
	BrokerName string
	// ConfigDir and DataDir are absolute paths on each host; empty means the default. Loopback hosts share a machine, so
	// each gets a subdirectory, and the default is the output directory.
	ConfigDir, DataDir string
}

// Result describes what Write created.
type Result struct {
	Files       []string `json:"files"`
	NameServers string   `json:"namesrv_addr"`
	Controllers string   `json:"controller_addr"`
	ConfigDir   string   `json:"config_dir"` // where a host expects its files; HOST stands for its name
}

// node holds the template values of one host.
type node struct {
	Spec
	NameServers, Controllers string
	Index                    int
	Host, Bind, Peers        string
}

// Write creates one directory per host under dir. If one exists already, the error matches fs.ErrExist. After any error,
// no generated file remains.
func Write(dir string, s Spec) (Result, error) {
	hosts, err := parseHosts(s.Hosts)
	if err = errors.Join(err, s.validate()); err != nil {
		return Result{}, err
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return Result{}, err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return Result{}, err
	}
	key := clusterauth.NewKey()
	result := Result{NameServers: addresses(hosts, "9876"), Controllers: addresses(hosts, "9877")}
	result.ConfigDir = s.placed(host{name: "HOST", loopback: hosts[0].loopback}, filepath.ToSlash(absolute)).ConfigDir
	var created []string
	for i, h := range hosts {
		n := node{
			Spec: s.placed(h, filepath.ToSlash(absolute)), Index: i, Host: h.name, Bind: h.bind(),
			NameServers: result.NameServers, Controllers: result.Controllers, Peers: peers(hosts),
		}
		hostDir := filepath.Join(dir, h.dir())
		if err := os.Mkdir(hostDir, 0o750); err != nil {
			return Result{}, errors.Join(err, removeAll(created))
		}
		created = append(created, hostDir)
		files, err := n.write(hostDir, key)
		if err != nil {
			return Result{}, errors.Join(err, removeAll(created))
		}
		result.Files = append(result.Files, files...)
	}
	return result, nil
}

// placed returns s with the directories of one host.
func (s Spec) placed(h host, output string) Spec {
	if h.loopback {
		s.ConfigDir, s.DataDir = path.Join(cmp.Or(s.ConfigDir, output), h.dir()), path.Join(cmp.Or(s.DataDir, output), h.dir())
	} else {
		s.ConfigDir, s.DataDir = cmp.Or(s.ConfigDir, DefaultConfigDir), cmp.Or(s.DataDir, DefaultDataDir)
	}
	return s
}

func (n node) write(dir, key string) (files []string, err error) {
	all, err := template.New("").Funcs(template.FuncMap{"path": propertyPath}).ParseFS(templates, "templates/*")
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"namesrv.conf", "controller.conf", "broker.conf", "proxy.conf"} {
		var text bytes.Buffer
		if err := all.ExecuteTemplate(&text, name, n); err != nil {
			return nil, err
		}
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, text.Bytes(), 0o640); err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	file := filepath.Join(dir, "cluster.key")
	return append(files, file), os.WriteFile(file, []byte(key), 0o600)
}

// propertyPath joins a path and escapes it for a properties file.
func propertyPath(dir, name string) string {
	return strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "#", `\#`).Replace(path.Join(dir, name))
}

func addresses(hosts []host, port string) string {
	var all []string
	for _, h := range hosts {
		all = append(all, net.JoinHostPort(h.name, port))
	}
	return strings.Join(all, ";")
}

func peers(hosts []host) string {
	var all []string
	for i, h := range hosts {
		all = append(all, fmt.Sprintf("n%d-%s", i, net.JoinHostPort(h.name, "9877")))
	}
	return strings.Join(all, ";")
}

func removeAll(dirs []string) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
