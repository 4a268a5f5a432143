package conf

import (
	"bytes"
	"errors"
	"iter"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// blanks are the white space of java.util.Properties.
const blanks = " \t\f"

// entry is one logical line of a properties text. Key and value are still escaped, and in the file's encoding.
type entry struct {
	key, value string
	line       int // of the first physical line, from 1
	start, end int // bytes of the text, with the line terminator
}

// entries splits a text by the grammar of java.util.Properties.
func entries(text []byte) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		var e entry
		var joined []byte
		for at, number := 0, 1; at < len(text); number++ {
			line, size := firstLine(text[at:])
			line = bytes.TrimLeft(line, blanks)
			if len(joined) == 0 {
				e = entry{line: number, start: at}
			}
			at += size
			if len(joined) == 0 && (len(line) == 0 || line[0] == '#' || line[0] == '!') {
				continue
			}
			continuation := (len(line) - len(bytes.TrimRight(line, `\`))) % 2
			joined = append(joined, line[:len(line)-continuation]...)
			if continuation == 1 && at < len(text) {
				continue
			}
			e.key, e.value = splitEntry(string(joined))
			e.end, joined = at, joined[:0]
			if !yield(e) {
				return
			}
		}
	}
}

// firstLine returns the first physical line, and its size with the terminator.
func firstLine(text []byte) (line []byte, size int) {
	i := bytes.IndexAny(text, "\r\n")
	switch {
	case i < 0:
		return text, len(text)
	case bytes.HasPrefix(text[i:], []byte("\r\n")):
		return text[:i], i + 2
	}
	return text[:i], i + 1
}

func splitEntry(line string) (key, value string) {
	for i := 0; i < len(line); i++ {
		switch line[i] {
		case '\\':
			i++
		case '=', ':', ' ', '\t', '\f':
			value = strings.TrimLeft(line[i:], blanks)
			if value != "" && (value[0] == '=' || value[0] == ':') {
				value = strings.TrimLeft(value[1:], blanks)
			}
			return line[:i], value
		}
	}
	return line, ""
}

var errEscape = errors.New(`\u must be followed by four hexadecimal digits; write a backslash as \\`)

// readings decodes a key or value in the three ways that matter: ours, Java's and that of Quorate 0.1.
func readings(raw string) (text, java, legacy string, err error) {
	latin1 := make([]rune, len(raw))
	for i := range len(raw) {
		latin1[i] = rune(raw[i])
	}
	asLatin1, err := unescape(latin1)
	if err != nil {
		return "", "", "", err
	}
	asUTF8, err := unescape([]rune(raw))
	if err != nil {
		return "", "", "", err
	}
	java = joinSurrogates(asLatin1)
	if !utf8.ValidString(raw) {
		return java, java, string(asUTF8), nil
	}
	return joinSurrogates(asUTF8), java, string(asUTF8), nil
}

// unescape resolves backslashes in place. The result may hold halves of surrogate pairs.
func unescape(in []rune) ([]rune, error) {
	out := in[:0]
	for i := 0; i < len(in); i++ {
		r := in[i]
		if r != '\\' || i+1 == len(in) {
			out = append(out, r)
			continue
		}
		i++
		r = in[i]
		if short := strings.IndexRune("tnrf", r); short >= 0 {
			r = rune("\t\n\r\f"[short])
		} else if r == 'u' {
			if i+4 >= len(in) {
				return nil, errEscape
			}
			code, err := strconv.ParseUint(string(in[i+1:i+5]), 16, 16)
			if err != nil {
				return nil, errEscape
			}
			r, i = rune(code), i+4
		}
		out = append(out, r)
	}
	return out, nil
}

func joinSurrogates(runes []rune) string {
	units := make([]uint16, 0, len(runes))
	for _, r := range runes {
		if utf16.IsSurrogate(r) {
			units = append(units, uint16(r))
		} else {
			units = utf16.AppendRune(units, r)
		}
	}
	return string(utf16.Decode(units))
}

// name is the decoded key; "" if it is malformed.
func (e entry) name() string {
	key, _, _, err := readings(e.key)
	if err != nil {
		return ""
	}
	return key
}
