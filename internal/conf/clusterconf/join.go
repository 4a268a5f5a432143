package clusterconf

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

// Join adds the broker files of a new replica group to the cluster in dir. They are copies of an existing broker's files. Hosts
// that have them already are left unchanged.
func Join(dir, brokerName string, hostNames []string) (Result, error) {
	hosts, err := parseHosts(hostNames)
	if err = cmp.Or(err, checkName(brokerName)); err != nil {
		return Result{}, err
	}
	c, err := load(dir)
	if err != nil {
		return Result{}, err
	}
	model, err := c.modelBroker(brokerName, hosts)
	if err = cmp.Or(err, c.checkReplacementFinished()); err != nil {
		return Result{}, err
	}
	if _, err := c.clusterKey(); err != nil {
		return Result{}, err
	}
	dirs := map[string]files{}
	var joined member
	for _, h := range hosts {
		c.result.Hosts = append(c.result.Hosts, h.dir())
		var exists bool
		if joined, exists = c.find(h); exists {
			continue
		}
		if err := c.checkNew(h); err != nil {
			return Result{}, err
		}
		if joined, err = c.derive(model, h, map[string]map[string]string{brokerFile: {"brokerName": brokerName}}); err != nil {
			return Result{}, err
		}
		dirs[h.dir()] = joined.files
	}
	created, err := createAll(dir, dirs)
	c.result.Files = append(c.result.Files, created...)
	return c.describe(joined), err
}

// modelBroker checks that the new group fits into the cluster, and returns the first broker with only the files that it reads.
func (c *cluster) modelBroker(brokerName string, hosts []host) (member, error) {
	var brokers []member
	for _, m := range c.members {
		switch group, listed := m.keys[brokerFile]["brokerName"], slices.Contains(hosts, m.host); {
		case listed && group != brokerName:
			return member{}, fmt.Errorf("%w: %s is already a host of this cluster; a new replica group needs new hosts", ErrSpec, m.name)
		case !listed && group == brokerName:
			return member{}, fmt.Errorf("%w: the replica group %s exists, with the host %s; choose another --broker-name or, "+
				"if that group is retired and forgotten, delete its hosts' directories", ErrSpec, group, m.name)
		case m.files[brokerFile] != nil:
			brokers = append(brokers, m)
		}
	}
	if brokers == nil {
		return member{}, fmt.Errorf("%w: %s has no HOST/%s to copy; restore one", ErrDir, c.dir, brokerFile)
	}
	model := brokers[0]
	for _, m := range brokers[1:] {
		for _, key := range []string{"brokerClusterName", "namesrvAddr", "controllerAddr"} {
			if !slices.Equal(sortedList(m.keys[brokerFile][key]), sortedList(model.keys[brokerFile][key])) {
				return member{}, fmt.Errorf("%w: %s differs between %s and %s; correct the outdated file", ErrDir, key,
					filepath.Join(c.dir, model.dir(), brokerFile), filepath.Join(c.dir, m.dir(), brokerFile))
			}
		}
	}
	needed := map[string]bool{brokerFile: true}
	for _, value := range model.keys[brokerFile] {
		needed[path.Base(value)] = true
	}
	own := maps.Clone(model.files)
	maps.DeleteFunc(own, func(name string, _ []byte) bool { return !needed[name] })
	return newMember(model.host, own)
}

// listEntry matches an address or a peer in a list.
var listEntry = regexp.MustCompile(`[^\s;,"']+`)

func splitList(list string) []string { return listEntry.FindAllString(list, -1) }

func sortedList(list string) []string { return slices.Sorted(slices.Values(splitList(list))) }

// Renew issues new certificates for all hosts in dir whose certificate is from the cluster's CA. Their private keys stay.
func Renew(dir string) (Result, error) {
	c, err := load(dir)
	if err != nil {
		return Result{}, err
	}
	var renewed []member
	for _, m := range c.members {
		if signedBy(m.files[certFile], c.admin[CAFile]) && m.files[certKeyFile] != nil {
			renewed = append(renewed, m)
		} else {
			c.warn("%s is not renewed: it lacks %s, or a %s from %s/%s", m.name, certKeyFile, certFile, AdminDir, CAFile)
		}
	}
	if renewed == nil {
		return Result{}, fmt.Errorf("%w: no host in %s has a certificate from %s/%s; --renew is for clusters generated with --secure", ErrDir, dir, AdminDir, CAFile)
	}
	ca, err := loadAuthority(c.admin)
	if err != nil {
		return Result{}, err
	}
	for _, m := range renewed {
		if err := ca.issue(m.files, m.name); err != nil {
			return Result{}, fmt.Errorf("%s: %w", m.name, err)
		}
	}
	for _, m := range renewed {
		name := filepath.Join(dir, m.dir(), certFile)
		if err := overwrite(name, m.files[certFile]); err != nil {
			return Result{}, err
		}
		c.result.Files, c.result.Hosts = append(c.result.Files, name), append(c.result.Hosts, m.dir())
	}
	c.result.Expires = ca.serverExpiry()
	result := c.describe(renewed[0])
	result.Units = nil // nothing has to start
	return result, nil
}
