// Package sqltest generates SQL92 expressions and message properties for property-based and differential tests.
package sqltest

import (
	"math/rand/v2"
	"slices"
	"strings"
)

var (
	names   = strings.Fields("a b c a b c A TAGS $x_1 absent")
	numbers = strings.Fields(`0 1 1 5 5 5L 7l 10 -1 -5 +5 -0 5.0 5. .5 05.5 9.99 1e1 5E-1 1.e+1 -5.0 4.9e-324 1.7e308 2147483647 2147483648
		-2147483648 9007199254740993 9007199254740992.0 9223372036854775807`)
	plain = strings.Fields("0 1 5 7 10 -1 -5 5.0 0.5 true false eu europe")
	odd   = append(strings.Fields(`+5 05 -0 -0.0 0.0 5. .5 . - +-5 9.99 1e1 1e 5f 5D 5dd f 5L 0x5 0x5p0 0X1.4P2d 0x.8p0 0x1f 1_0 0x1_0p0 NaN -NaN nan NaNd
		Infinity -Infinity +Infinity inf infinity 1e999 -1e999 1e-999 2147483647 2147483648 -2147483648 -2147483649 9007199254740993
		9223372036854775807 9223372036854775808 TRUE tRue yes EU it's ５ -٥ ５.0 𝟓 订单 单 😀 null -- /*`), " 5", "5 ", "\t5\n", "\u00a05", " ", "true ")
	stray = append(strings.Fields(`( ) , ' " = != < NOT AND OR IS IN NULL LIKE BETWEEN - -- + * ; . é 007 0L 1e 1e999 9223372036854775808 /* /**/ /*a*b**/`),
		"-- note\n", "--\r", "\f")
)

// Generator is a deterministic source of test cases.
type Generator struct{ random *rand.Rand }

// New returns a generator.
func New(seed uint64) Generator { return Generator{rand.New(rand.NewPCG(seed, 92))} }

// Properties returns a message's properties, rich in values on which Java's and Go's number parsers differ.
func (g Generator) Properties() map[string]string {
	properties := map[string]string{}
	for _, name := range names {
		if name != "absent" && !g.oneIn(3) {
			properties[name] = g.value()
		}
	}
	return properties
}

// Expression returns an expression that follows the grammar, but may have operands of the wrong type.
func (g Generator) Expression() string { return g.condition(g.random.IntN(4)) }

// Damaged returns an expression with a token inserted or removed, or without a space.
func (g Generator) Damaged() string {
	words := strings.Split(g.Expression(), " ")
	at := g.random.IntN(len(words))
	switch g.random.IntN(3) {
	case 0:
		return strings.Join(slices.Insert(words, at+g.random.IntN(2), g.pick(stray...)), " ")
	case 1:
		return strings.Join(slices.Delete(words, at, at+1), " ")
	default:
		return strings.Join(words[:at], " ") + strings.Join(words[at:], " ")
	}
}

func (g Generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

func (g Generator) pick(from ...string) string { return from[g.random.IntN(len(from))] }

func (g Generator) value() string {
	if g.oneIn(2) {
		return g.pick(odd...)
	}
	return g.pick(plain...)
}

func (g Generator) text() string {
	if g.oneIn(15) {
		return "''"
	}
	return "'" + strings.ReplaceAll(g.value(), "'", "''") + "'"
}

func (g Generator) condition(depth int) string {
	switch {
	case depth == 0 && g.oneIn(10):
		return g.operand(names...) + g.pick("", g.predicate()+g.predicate())
	case depth == 0:
		return g.operand(names...) + g.predicate()
	case g.oneIn(3):
		return g.pick("", "NOT ", "not ") + "(" + g.condition(depth-1) + ")" + g.pick("", "", "", " IS NULL", " = FALSE")
	default:
		return g.condition(depth-1) + g.pick(" AND ", " OR ", " and ", "\tOr\n") + g.condition(depth-1)
	}
}

func (g Generator) predicate() string {
	not := g.pick(" ", " NOT ")
	switch g.random.IntN(8) {
	case 0:
		return " IS" + not + "NULL"
	case 1:
		return not + "BETWEEN " + g.operand(numbers...) + " AND " + g.operand(numbers...)
	case 2:
		return not + "IN (" + g.text() + g.pick("", ", "+g.text()+","+g.text()) + ")"
	case 3:
		return not + g.pick("CONTAINS ", "STARTSWITH ", "endsWith ") + g.text()
	case 4, 5:
		return g.pick(" = ", " <> ") + g.operand(g.text(), g.pick(numbers...), g.pick(names...), g.pick("TRUE", "false"))
	default:
		return g.pick(" < ", " <= ", " > ", " >= ") + g.operand(g.pick(numbers...), g.pick(numbers...), g.pick(names...))
	}
}

// operand mostly returns one of usual.
func (g Generator) operand(usual ...string) string {
	switch {
	case !g.oneIn(5):
		return g.pick(usual...)
	case g.oneIn(4):
		return g.pick("-", "+", "NOT ", "- -") + g.operand(usual...)
	case g.oneIn(4):
		return g.pick("(", "-(") + g.condition(0) + ")"
	default:
		return g.pick(g.pick(names...), g.pick(numbers...), g.text(), g.pick("TRUE", "FALSE", "NULL"))
	}
}
