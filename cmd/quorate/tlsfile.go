package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/conf/javaconf"
	"github.com/quorate/quorate/remoting"
)

const (
	tlsFileKey = "tls.config.file"
	// tlsFileDefault is where RocketMQ looks for TLS keys unless tls.config.file is set.
	tlsFileDefault = "/etc/rocketmq/tls.properties"
)

// loadedConfig is the configuration that has been read so far, with the warnings about its values.
type loadedConfig struct {
	values   conf.Values
	warnings []javaconf.Warning
}

func (l *loadedConfig) interpret(r javaconf.Reader, v conf.Values) error {
	warnings, err := r.Interpret(v)
	l.warnings = append(l.warnings, warnings...)
	return err
}

// addTLS adds the TLS file and the JVM's TLS properties. No file weakens protection that a JVM property asks for.
func (l *loadedConfig) addTLS(jvm conf.Values) error {
	maps.DeleteFunc(jvm, func(key string, _ conf.Value) bool { return !strings.HasPrefix(key, "tls.") })
	path := cmp.Or(l.values[tlsFileKey].Text, jvm[tlsFileKey].Text, tlsFileDefault)
	file, err := conf.ReadFile(path)
	if err != nil && (path != tlsFileDefault || !errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("%s: %w", tlsFileKey, err)
	}
	if err := errors.Join(l.interpret(tlsReader(), file), l.interpret(tlsReader(), jvm)); err != nil {
		return err
	}
	for key, value := range file {
		if _, given := l.values[key]; !given {
			l.values[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(jvm)) {
		old, given := l.values[key]
		if !given {
			l.values[key] = jvm[key]
		} else if old.Source != nil && javaconf.Stronger(key, jvm[key].Text, old.Text) {
			l.values[key] = jvm[key]
			l.warnings = append(l.warnings, javaconf.Warning{
				Key: key, Origin: old.Origin, Line: old.Source.Line, Reason: jvm[key].Origin + " asks for more protection", Value: jvm[key].Text,
			})
		}
	}
	if _, given := l.values["tls.test.mode.enable"]; !given && jvm["tls.server.mode"].Text == "enforcing" {
		l.values.Set("tls.test.mode.enable", "true", "RocketMQ's default")
	}
	delete(l.values, tlsFileKey)
	return nil
}

func tlsReader() javaconf.Reader {
	return javaconf.Reader{Fields: conf.Fields(new(remoting.DefaultTLSSettings()))}
}

func keySet(config any) map[string]bool {
	keys := map[string]bool{}
	for _, f := range conf.Fields(config) {
		keys[f.Key] = true
	}
	return keys
}
