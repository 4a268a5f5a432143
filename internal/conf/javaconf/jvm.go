package javaconf

import (
	"regexp"
	"strings"

	"github.com/quorate/quorate/internal/conf"
)

var (
	jvmWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
	quoted  = regexp.MustCompile(`"([^"]*)"|'([^']*)'`)
)

// SystemProperties returns the -Dkey=value options that RocketMQ's scripts and the JVM take from the environment. A later
// option wins, as on the JVM's command line.
func SystemProperties(getenv func(string) string) conf.Values {
	v := conf.Values{}
	for _, name := range []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT"} {
		addProperties(v, getenv(name), "environment "+name)
	}
	return v
}

func addProperties(v conf.Values, options, origin string) {
	for _, word := range jvmWord.FindAllString(options, -1) {
		bare := quoted.ReplaceAllString(word, "$1$2")
		if bare != word && strings.Contains(bare, " -") { // Compose and env files keep the quotes around a whole list
			addProperties(v, bare, origin)
		} else if property, ok := strings.CutPrefix(bare, "-D"); ok {
			key, text, _ := strings.Cut(property, "=")
			v[key] = Lenient(text, origin)
		}
	}
}

// Stronger reports whether value a of a key protects more than value b.
func Stronger(key, a, b string) bool {
	safer := rules[key].safer
	return safer != nil && a != b && safer(b, a) == a
}

// Lenient returns a value from outside a file that Interpret treats like a line of one.
func Lenient(text, origin string) conf.Value {
	trimmed := strings.TrimSpace(text)
	return conf.Value{Text: trimmed, Origin: origin, Source: &conf.Source{Java: text, Legacy: trimmed, UTF8: true}}
}
