//go:build !race

package synctest

func enterBubble() (leave func()) { return func() {} }
