//go:build !linux

package trim

func widenTimerSlack() error { return nil }
