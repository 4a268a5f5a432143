package main

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/process"
)

var hostRoles = []string{"namesrv", "controller", "broker", "proxy"}

// hosts is the cluster of `quorate config generate` on three loopback addresses.
type hosts struct {
	build
	dir    string
	ips    []string
	secure bool
	pids   map[string][]int // by role
	onHost map[string][]int // the same processes by address
}

func newHosts(parent string, b build, subnet string) *hosts {
	return &hosts{
		build: b, dir: filepath.Join(parent, b.name), ips: []string{subnet + "1", subnet + "2", subnet + "3"},
		pids: map[string][]int{}, onHost: map[string][]int{},
	}
}

// generateHosts writes the files for the addresses subnet+"1" to subnet+"3". flags are further ones of the command.
func generateHosts(ctx context.Context, parent string, b build, subnet string, flags ...string) (*hosts, error) {
	h := newHosts(parent, b, subnet)
	h.secure = slices.Contains(flags, "--secure")
	generate := exec.CommandContext(ctx, b.binary, "config", "generate", "--hosts", strings.Join(h.ips, ","),
		"--dir", h.dir, "--data-dir", h.dir+"-data", "--cluster", b.name)
	generate.Args = append(generate.Args, flags...)
	generate.Env = []string{"HOME=" + parent} // for the context that it saves
	_, err := process.Run(generate)
	return h, err
}

// startHosts runs a --secure cluster on the addresses 127.81.subnet.1 to 3, and returns once a master has the topic.
func startHosts(ctx context.Context, parent string, b build, subnet int, undo *cleanup, flags ...string) (*hosts, error) {
	h, err := generateHosts(ctx, parent, b, fmt.Sprintf("127.81.%d.", subnet), append(flags, "--secure")...)
	if err != nil {
		return nil, err
	}
	return h, h.startAll(ctx, undo)
}

func (h *hosts) startAll(ctx context.Context, undo *cleanup) error {
	for _, role := range hostRoles {
		files, err := filepath.Glob(filepath.Join(h.dir, "*", role+"*.conf")) // a host may have several brokers
		if err != nil {
			return err
		}
		for _, file := range files {
			p, err := process.Start(process.Spec{Name: role, Path: h.binary, Args: []string{role, "-c", filepath.Base(file)}, Dir: filepath.Dir(file)})
			if err != nil {
				return err
			}
			undo.kill(p)
			host := filepath.Base(filepath.Dir(file))
			h.pids[role], h.onHost[host] = append(h.pids[role], p.PID()), append(h.onHost[host], p.PID())
		}
	}
	if groups := len(h.pids["broker"]) / len(h.ips); groups > 1 {
		if err := h.awaitGroups(ctx, groups); err != nil {
			return err
		}
	}
	return createTopic(ctx, h.binary, officialTopic, h.connection()...)
}

// awaitGroups returns once so many replica groups have a master. A topic that is created earlier would miss some of them.
func (h *hosts) awaitGroups(ctx context.Context, want int) error {
	return awaitOutput(ctx, h.binary, append([]string{"cluster", "replica-groups", "-o", "json"}, h.connection()...), func(out []byte) error {
		if up := strings.Count(string(out), `"up"`); up != want {
			return fmt.Errorf("%d of %d replica groups are up", up, want)
		}
		return nil
	})
}

// proxied is the cluster as clients use it through its proxies.
func (h *hosts) proxied() *deployment {
	pids := slices.Concat(slices.Collect(maps.Values(h.pids))...)
	return &deployment{name: h.name, addr: h.addrs("8080"), grpcAddr: h.ips[0] + ":8081", pids: pids, connection: h.connection()}
}

// direct is the cluster without its proxies.
func (h *hosts) direct() *deployment {
	pids := slices.Concat(h.pids["namesrv"], h.pids["controller"], h.pids["broker"])
	return &deployment{name: h.name + ", direct", addr: h.addrs("9876"), topic: secondTopic, pids: pids, connection: h.connection()}
}

func (h *hosts) adminFile(name string) string { return filepath.Join(h.dir, "admin", name) }

// hostFile is a file of the first host.
func (h *hosts) hostFile(name string) string { return filepath.Join(h.dir, h.ips[0], name) }

// connection returns the flags of the administrator's commands.
func (h *hosts) connection() []string {
	if !h.secure {
		return []string{"-n", h.addrs("9876")}
	}
	return []string{"-n", h.addrs("9876"), "--credentials", h.adminFile("admin.yml"), "--tls-config", h.adminFile("tls.properties")}
}

func (h *hosts) addrs(port string) string { return strings.Join(h.ips, ":"+port+";") + ":" + port }

// idleHosts watches the clusters of both builds at the same time.
func idleHosts(ctx context.Context, c *comparison) error {
	return c.withCleanup(func(dir string, undo *cleanup) error {
		var all []*hosts
		for i, b := range c.builds() {
			h, err := startHosts(ctx, dir, b, i, undo)
			if err != nil {
				return err
			}
			all = append(all, h)
		}
		_, err := c.watchIdle(ctx, all)
		return err
	})
}

// idleGroups watches a cluster with one replica group and one with three at the same time.
func idleGroups(ctx context.Context, c *comparison) error {
	return c.withCleanup(func(dir string, undo *cleanup) error {
		var all []*hosts
		for i, groups := range []string{"1", "3"} {
			h, err := startHosts(ctx, dir, build{"groups-" + groups, c.binary}, i, undo, "--replica-groups", groups)
			if err != nil {
				return err
			}
			all = append(all, h)
		}
		shares, err := c.watchIdle(ctx, all)
		if err == nil {
			c.say("%d brokers ÷ %d brokers: %.2f", len(all[1].pids["broker"]), len(all[0].pids["broker"]), shares[1]/shares[0])
		}
		return err
	})
}

// watchIdle fills the clusters up to 100 topics, and returns the percentage of a core that each then uses.
func (c *comparison) watchIdle(ctx context.Context, all []*hosts) (shares []float64, err error) {
	const topics, watch = 100, 20 * time.Second
	for _, h := range all {
		for n := 1; n < topics; n++ {
			if err := command(ctx, h.binary, append([]string{"topic", "create", fmt.Sprint("Idle", n)}, h.connection()...)...); err != nil {
				return nil, err
			}
		}
	}
	time.Sleep(settling)
	before, err := cpuByRole(all)
	if err != nil {
		return nil, err
	}
	time.Sleep(watch)
	after, err := cpuByRole(all)
	if err != nil {
		return nil, err
	}
	for i, h := range all {
		total, parts := 0.0, []string{}
		for _, role := range hostRoles {
			share := 100 * float64(after[i][role]-before[i][role]) / float64(watch)
			total, parts = total+share, append(parts, fmt.Sprintf("%s %.1f", role, share))
		}
		c.say("%s: %.1f %% of a core (%s)", h.name, total, strings.Join(parts, ", "))
		shares = append(shares, total)
	}
	return shares, nil
}

func cpuByRole(all []*hosts) (cpu []map[string]time.Duration, err error) {
	for _, h := range all {
		byRole := map[string]time.Duration{}
		for role, pids := range h.pids {
			if byRole[role], err = cpuOf(pids); err != nil {
				return nil, err
			}
		}
		cpu = append(cpu, byRole)
	}
	return cpu, nil
}
