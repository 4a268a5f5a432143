package main

import (
	"context"
	"errors"
	"io/fs"
	"net"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// mentionsJSON finds -o json on a command line whose parsing stopped at an earlier, invalid flag.
func mentionsJSON(words []string) bool {
	for i, word := range words {
		switch word {
		case "--":
			return false
		case "-ojson", "-o=json", "--output=json":
			return true
		case "-o", "--output":
			return i+1 < len(words) && words[i+1] == "json"
		}
	}
	return false
}

func errorFields(err error, status int) fields {
	object := fields{"error": err.Error(), "kind": errorKind(err, status), "exit_status": status, "code": nil}
	if response, ok := errors.AsType[*protocol.Error](err); ok {
		object["code"] = int32(response.Code)
	}
	return object
}

// errorKind classifies an error for scripts.
func errorKind(err error, status int) string {
	_, network := errors.AsType[*net.OpError](err)
	switch {
	case status == exitUsage:
		return "usage"
	case errors.Is(err, admin.ErrIncomplete):
		return "incomplete"
	case errors.Is(err, admin.ErrNotFound), errors.Is(err, fs.ErrNotExist),
		admin.Is(err, protocol.TopicNotExist, protocol.SubscriptionGroupNotExist, protocol.QueryNotFound, protocol.ConsumerNotOnline):
		return "not-found"
	case admin.Is(err, protocol.NoPermission), errors.Is(err, fs.ErrPermission):
		return "denied"
	case network, errors.Is(err, context.DeadlineExceeded), errors.Is(err, remoting.ErrClosed), errors.Is(err, remoting.ErrPeerClosed):
		return "unreachable"
	}
	return "failed"
}
