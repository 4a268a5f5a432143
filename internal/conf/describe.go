package conf

import (
	"math"
	"reflect"
	"time"
)

// Kind is the form of a field's values.
type Kind string

// Kinds.
const (
	Text    Kind = "string"
	List    Kind = "list"
	Boolean Kind = "boolean"
	Enum    Kind = "enum"
	Integer Kind = "integer"
)

// Kind returns the form of the field's values.
func (f Field) Kind() Kind {
	switch {
	case f.enum != nil:
		return Enum
	case f.value.Kind() == reflect.Bool:
		return Boolean
	case f.value.Kind() == reflect.Slice:
		return List
	case f.value.CanInt():
		return Integer
	}
	return Text
}

// Choices are the values of an Enum.
func (f Field) Choices() []string { return f.enum }

// Unit is the unit of a duration; zero for other fields.
func (f Field) Unit() (size time.Duration, name string) { return f.unit.size, f.unit.name }

// Range is the inclusive range of an Integer: its bounds, narrowed to what the Go type can hold.
func (f Field) Range() (low, high int64) {
	low, high = f.min, f.max
	if bits := f.value.Type().Bits(); bits < 64 {
		low, high = max(low, -1<<(bits-1)), min(high, 1<<(bits-1)-1)
	}
	size := max(int64(f.unit.size), 1)
	return max(low, math.MinInt64/size), min(high, math.MaxInt64/size)
}

// Canonical returns text as the field would print it after Set, without changing the field.
func (f Field) Canonical(text string) (string, error) {
	f.value = reflect.New(f.value.Type()).Elem()
	if err := f.Set(text); err != nil {
		return "", err
	}
	return f.Text(), nil
}

// ZeroIsNever translates a timeout for which RocketMQ reads 0 as "disabled".
func ZeroIsNever(timeout time.Duration) time.Duration {
	if timeout == 0 {
		return math.MaxInt32 * time.Second
	}
	return timeout
}
