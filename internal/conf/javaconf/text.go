package javaconf

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

var spacedComma = regexp.MustCompile(`\s,|,\s`)

// readText reads a string or list. Names and paths are used literally, as in RocketMQ, because stored data depends on them.
func (s setting) readText() (reading, error) {
	if s.path {
		if read, err := s.locate(); err != nil || read.reason != "" {
			return read, err
		}
	}
	text := s.Text
	if s.literal && text != "" {
		if err := s.validate(text); err != nil {
			return reading{}, err
		}
	}
	if s.form != nil {
		text = s.form(text)
	} else if s.validate(text) != nil {
		text = bareText(text)
	}
	if err := s.validate(text); err != nil {
		return s.fallback(err)
	}
	if text == "" && strings.Trim(s.Text, `;"'`) != "" && s.field.Key == "bindAddress" {
		return s.fallback(fmt.Errorf("bindAddress: %.64q names no address", s.Text)) // "" would listen everywhere
	}
	read := reading{text: text}
	switch {
	case text != s.Text && textComment.MatchString(s.Text):
		read.reason = "a comment must be on a line of its own"
	case text != s.Text && text != strings.TrimRight(s.Text, ";"):
		read.reason = fmt.Sprintf("%.64q is not in the standard form", s.Text)
	case s.inJava && s.java() != s.Text:
		read.reason = s.difference()
	}
	read.reason = cmp.Or(read.reason, s.suspicious(text))
	return read, nil
}

func (s setting) validate(text string) error {
	if s.check == nil {
		return nil
	}
	return s.check(s.field.Key, text)
}

// suspiciousText explains why a literal value is probably not what its author meant, without repeating it.
func suspiciousText(text string) string {
	switch {
	case textComment.MatchString(text):
		return "the inline comment is part of the value"
	case placeholder.MatchString(text):
		return "variables are not expanded"
	case strings.HasPrefix(text, `"`), strings.HasPrefix(text, "'"):
		return "the quotes are part of the value"
	}
	return ""
}

// suspicious is suspiciousText with the rules of paths and encodings.
func (s setting) suspicious(text string) string {
	switch reason := suspiciousText(text); {
	case reason != "":
		return reason
	case s.dirs && spacedComma.MatchString(text):
		return `RocketMQ keeps spaces around a comma in the directory's name, and puts " /b" under its working directory; ` +
			"remove the spaces, and move any files from such a directory to the intended one while the broker is stopped"
	case s.path && strings.HasPrefix(text, "~"):
		return "~ is not expanded"
	case s.path && len(text) > 2 && text[1] == ':' && text[2] != '/' && text[2] != '\\':
		return `a single backslash is an escape character (write / or \\)`
	case !s.Source.UTF8:
		return "the value is not UTF-8 and is read as ISO-8859-1"
	}
	return ""
}
