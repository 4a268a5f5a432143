package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/conf/units"
)

// sizeUnitKey is the annotation of a flag whose value is a size. It holds the bytes that a number without a unit counts.
const sizeUnitKey = "quorate-size-unit"

// parseSize reads a number of units of unitBytes, or a size with its own unit, which it converts to the former.
func parseSize(text string, unitBytes int64) (int64, error) {
	n, err := units.ParseInteger(text)
	if !errors.Is(err, strconv.ErrSyntax) {
		return n, err
	}
	bytes, err := units.ParseSize(text)
	if err == nil && bytes%unitBytes != 0 {
		return 0, fmt.Errorf("use a multiple of %s", units.FormatSize(unitBytes))
	}
	return bytes / unitBytes, err
}

// MarkSize lets an integer flag, which counts units of unitBytes, also take a size such as 10MB.
func MarkSize(flags *pflag.FlagSet, name string, unitBytes int64) {
	flags.Lookup(name).Annotations = map[string][]string{sizeUnitKey: {strconv.FormatInt(unitBytes, 10)}}
}

// parsedValue is a flag whose text one of this package's parsers rewrites into a form that pflag reads as intended.
type parsedValue struct {
	pflag.Value

	rewrite func(text string) (string, error)
}

func (v parsedValue) Set(text string) error {
	plain, err := v.rewrite(text)
	if err != nil {
		return err
	}
	// The text is well formed now, so only a number that is too large or too small fails. pflag's error does not say that.
	if v.Value.Set(plain) != nil {
		return &strconv.NumError{Func: "Set", Num: text, Err: strconv.ErrRange}
	}
	return nil
}

// useParsers gives a boolean, integer, size or duration flag its parser, once.
func useParsers(f *pflag.Flag) {
	if _, done := f.Value.(parsedValue); done {
		return
	}
	kind, parse := f.Value.Type(), units.ParseInteger
	if unit := f.Annotations[sizeUnitKey]; unit != nil {
		unitBytes, _ := strconv.ParseInt(unit[0], 10, 64) // MarkSize wrote it
		parse = func(text string) (int64, error) { return parseSize(text, unitBytes) }
	}
	decimal := func(text string) (string, error) {
		n, err := parse(text)
		return strconv.FormatInt(n, 10), err
	}
	switch {
	case kind == "bool":
		// The wrapper also keeps pflag from adding [=true|false] to the help, and from undoing an empty NoOptDefVal.
		f.Value = parsedValue{f.Value, func(text string) (string, error) {
			_, err := strconv.ParseBool(text)
			return text, err
		}}
	case kind == "duration":
		f.Value = parsedValue{f.Value, func(text string) (string, error) {
			d, err := units.ParseDuration(text)
			return d.String(), err
		}}
	case !strings.HasPrefix(strings.TrimPrefix(kind, "u"), "int"):
		return
	case strings.HasSuffix(kind, "Slice"):
		f.Value = parsedValue{f.Value, func(text string) (_ string, err error) {
			items := strings.Split(text, ",")
			for i := 0; i < len(items) && err == nil; i++ {
				items[i], err = decimal(items[i])
			}
			return strings.Join(items, ","), err
		}}
	default:
		f.Value = parsedValue{f.Value, decimal}
	}
	if f.DefValue == "0s" || f.DefValue == "[]" {
		f.DefValue = "0" // help omits this default, and recognizes the others only for pflag's own types
	}
}
