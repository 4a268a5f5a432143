package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/test/process"
)

var hostRoles = []string{"namesrv", "controller", "broker", "proxy"}

// hosts is the cluster of `quorate generate config --secure` on three loopback addresses.
type hosts struct {
	build
	dir  string
	ips  []string
	pids map[string][]int // by role
}

// generateHosts writes the files for the addresses subnet+"1" to subnet+"3".
func generateHosts(ctx context.Context, parent string, b build, subnet string) (*hosts, error) {
	h := &hosts{build: b, dir: filepath.Join(parent, b.name), ips: []string{subnet + "1", subnet + "2", subnet + "3"}, pids: map[string][]int{}}
	generate := exec.CommandContext(ctx, b.binary, "generate", "config", "--secure", "--hosts", strings.Join(h.ips, ","),
		"--dir", h.dir, "--data-dir", h.dir+"-data", "--cluster", b.name)
	generate.Env = []string{"HOME=" + parent} // for the context that it saves
	_, err := process.Run(generate)
	return h, err
}

// startHosts uses the addresses 127.81.subnet.1 to 3, and returns once a master has the topic.
func startHosts(ctx context.Context, parent string, b build, subnet int, undo *cleanup) (*hosts, error) {
	h, err := generateHosts(ctx, parent, b, fmt.Sprintf("127.81.%d.", subnet))
	if err != nil {
		return nil, err
	}
	for _, role := range hostRoles {
		for _, ip := range h.ips {
			p, err := process.Start(process.Spec{Name: role, Path: b.binary, Args: []string{role, "-c", role + ".conf"}, Dir: filepath.Join(h.dir, ip)})
			if err != nil {
				return nil, err
			}
			undo.kill(p)
			h.pids[role] = append(h.pids[role], p.PID())
		}
	}
	return h, createTopic(ctx, b.binary, h.connection()...)
}

func (h *hosts) adminFile(name string) string { return filepath.Join(h.dir, "admin", name) }

// hostFile is a file of the first host.
func (h *hosts) hostFile(name string) string { return filepath.Join(h.dir, h.ips[0], name) }

// connection returns the flags of the administrator's commands.
func (h *hosts) connection() []string {
	return []string{"-n", h.addrs("9876"), "--credentials", h.adminFile("admin.yml"), "--tls-config", h.adminFile("tls.properties")}
}

func (h *hosts) addrs(port string) string { return strings.Join(h.ips, ":"+port+";") + ":" + port }

// idleHosts watches the clusters of both builds at the same time.
func idleHosts(ctx context.Context, c *comparison) error {
	const topics, watch = 100, 20 * time.Second
	return c.withCleanup(func(dir string, undo *cleanup) error {
		var all []*hosts
		for i, b := range c.builds() {
			h, err := startHosts(ctx, dir, b, i, undo)
			for n := 1; n < topics && err == nil; n++ {
				err = command(ctx, b.binary, append([]string{"topic", "create", fmt.Sprint("Idle", n)}, h.connection()...)...)
			}
			if err != nil {
				return err
			}
			all = append(all, h)
		}
		time.Sleep(settling)
		before, err := cpuByRole(all)
		if err != nil {
			return err
		}
		time.Sleep(watch)
		after, err := cpuByRole(all)
		if err != nil {
			return err
		}
		for i, h := range all {
			total, parts := 0.0, []string{}
			for _, role := range hostRoles {
				share := 100 * float64(after[i][role]-before[i][role]) / float64(watch)
				total, parts = total+share, append(parts, fmt.Sprintf("%s %.1f", role, share))
			}
			c.say("%s: %.1f %% of a core (%s)", h.name, total, strings.Join(parts, ", "))
		}
		return nil
	})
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
