// Package clusterconf generates the configuration files of a three-host cluster, and of the hosts that join it later.
// It contacts no host and resolves no name.
package clusterconf

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/clusterauth"
)

//go:embed templates
var templates embed.FS

// Default directories on each host. The systemd units use the same ones.
const (
	DefaultConfigDir = "/etc/quorate"
	DefaultDataDir   = "/var/lib/quorate"
)

// Files of a host's directory.
const (
	namesrvFile    = "namesrv.conf"
	controllerFile = "controller.conf"
	brokerFile     = "broker.conf"
	proxyFile      = "proxy.conf"
	keepalivedFile = "keepalived.conf"
	certFile       = "server.crt"
	certKeyFile    = "server.key"
)

// AdminDir is the subdirectory with the administrator's files. Hosts get copies of KeyFile and CredentialsFile.
const (
	AdminDir        = "admin"
	KeyFile         = "cluster.key"
	CredentialsFile = "admin.yml"
	TLSFile         = "tls.properties"
	CAFile          = "ca.crt"
	caKeyFile       = "ca.key"
)

var roleFiles = []string{namesrvFile, controllerFile, brokerFile, proxyFile}

// Spec describes a cluster.
type Spec struct {
	Hosts      []string
	Cluster    string
	BrokerName string
	// ConfigDir and DataDir are absolute paths on each host; empty means the default. Loopback hosts share a machine, so
	// each gets a subdirectory, and the default is the output directory.
	ConfigDir, DataDir string
	// Secure adds ACL, TLS from a new CA, and an administrator.
	Secure bool
	// VIP is an IP address that keepalived moves between the proxies; empty for none.
	VIP string
	// Tier is the bucket of the backup and the archive. Empty fields keep their defaults.
	Tier bucket.Config
}

// Result describes the files that were written, and the cluster that they belong to.
type Result struct {
	Files       []string `json:"files"`
	NameServers string   `json:"namesrv_addr"`
	Controllers string   `json:"controller_addr"`
	ConfigDir   string   `json:"config_dir"`           // where a host expects its files; HOST stands for its name
	Proxies     string   `json:"proxy_addr,omitempty"` // for remoting clients
	GRPC        string   `json:"grpc_addr,omitempty"`
	HostProxies string   `json:"-"` // each proxy's own address, also if clients use a virtual one
	// Hosts are the subdirectories to install, and Units the systemd units that each of these hosts runs.
	Hosts []string `json:"hosts"`
	Units []string `json:"units,omitempty"`
	// Expires is the end of the server certificates that were issued.
	Expires  time.Time `json:"certificates_expire,omitzero"`
	Warnings []string  `json:"warnings,omitempty"`
}

// node holds the template values of one host.
type node struct {
	Spec
	NameServers, Controllers string
	Index, RouterID          int
	Host, Bind, Peers        string
	InitialUser              string
}

// Write creates one directory per host under dir, and AdminDir. If one exists already, the error matches fs.ErrExist. After
// any error, no generated file remains.
func Write(dir string, s Spec) (Result, error) {
	hosts, err := parseHosts(s.Hosts)
	if err = errors.Join(err, s.validate(), validateTier(s.Tier)); err != nil {
		return Result{}, err
	}
	vip, err := parseVIP(s.VIP, hosts)
	if err = errors.Join(err, checkReserved(hosts, s.Secure)); err != nil {
		return Result{}, err
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return Result{}, err
	}
	output, entry := filepath.ToSlash(absolute), hosts
	shared := node{NameServers: addresses(hosts, "9876"), Controllers: addresses(hosts, "9877"), Peers: peers(hosts)}
	if vip.IsValid() {
		s.VIP, shared.RouterID, entry = vip.String(), routerID(vip), []host{{name: vip.String()}}
	}
	result := Result{
		NameServers: shared.NameServers, Controllers: shared.Controllers, Proxies: addresses(entry, "8080"), GRPC: addresses(entry, "8081"),
		ConfigDir: s.placed(host{name: "HOST", loopback: hosts[0].loopback}, output).ConfigDir, HostProxies: addresses(hosts, "8080"),
		Warnings: tierWarnings(s.Tier, hosts[0].loopback),
	}
	admin := files{KeyFile: []byte(clusterauth.NewKey())}
	var ca *authority
	if s.Secure {
		if ca, shared.InitialUser, err = secure(admin, s.Cluster, path.Join(output, AdminDir)); err != nil {
			return Result{}, err
		}
		result.Expires = ca.serverExpiry()
	}
	dirs := map[string]files{AdminDir: admin}
	for i, h := range hosts {
		n := shared
		n.Spec, n.Index, n.Host, n.Bind = s.placed(h, output), i, h.name, h.bind()
		if dirs[h.dir()], err = n.files(admin, ca); err != nil {
			return Result{}, err
		}
		result.Hosts, result.Units = append(result.Hosts, h.dir()), dirs[h.dir()].units()
	}
	result.Files, err = createAll(dir, dirs)
	return result, err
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

// files returns the content of the host's directory. ca is nil unless the cluster is secured.
func (n node) files(admin files, ca *authority) (files, error) {
	all, err := template.New("").Funcs(template.FuncMap{"path": propertyPath}).ParseFS(templates, "templates/*")
	if err != nil {
		return nil, err
	}
	names, out := roleFiles, files{KeyFile: admin[KeyFile]}
	if n.VIP != "" {
		names = append(slices.Clone(names), keepalivedFile)
	}
	for _, name := range names {
		var text bytes.Buffer
		if err := all.ExecuteTemplate(&text, name, n); err != nil {
			return nil, err
		}
		out[name] = text.Bytes()
	}
	out[brokerFile] = withTier(out[brokerFile], n.Tier)
	if ca == nil {
		return out, nil
	}
	out[CredentialsFile] = admin[CredentialsFile]
	return out, ca.issue(out, n.Host)
}

// routerID is a VRRP router id, from 1 to 255. The virtual addresses of one /24 network get different ones.
func routerID(vip netip.Addr) int { return max(1, int(vip.As16()[15])) }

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
