package typed

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
)

// part is a number with its unit.
var part = regexp.MustCompile(`^([0-9]*[.,]?[0-9]*)([a-zµμ]*)`)

// Duration reads a time such as "300ms", "1 s", "10 min" or "1h30m".
func Duration(text string) (time.Duration, error) {
	rest := strings.Join(strings.Fields(Word(text)), "")
	sign := time.Duration(1)
	if r, negative := strings.CutPrefix(rest, "-"); negative {
		rest, sign = r, -1
	}
	if rest == "0" {
		return 0, nil
	}
	var total time.Duration
	for begun := false; rest != "" || !begun; begun = true {
		m := part.FindStringSubmatch(rest)
		if m[1] == "" || m[1] == "." || m[1] == "," {
			return 0, fmt.Errorf("%q is not a duration (write it as in 300ms, 10s or 5m)", text)
		}
		if m[2] == "" && len(m[0]) == len(rest) {
			return 0, hint.Add(fmt.Errorf("%s of what? It has no unit", Trim(text)), fmt.Sprintf("write %sms, %[1]ss or %[1]sm", Trim(text)))
		}
		number := strings.Replace(m[1], ",", ".", 1)
		if whole, decimals, comma := strings.Cut(m[1], ","); comma && len(decimals) == 3 {
			return 0, fmt.Errorf("%q may mean %s%s%s or %s%s", text, whole, decimals, m[2], number, m[2])
		}
		unit, known := units()[m[2]]
		if !known {
			return 0, fmt.Errorf("%q is not a duration (write it as in 300ms, 10s or 5m)", text)
		}
		factor := time.Duration(1)
		if unit == "d" {
			unit, factor = "h", 24
		}
		d, err := time.ParseDuration(number + unit)
		if err != nil || factor*d/factor != d {
			return 0, fmt.Errorf("%q is not a duration (write it as in 300ms, 10s or 5m)", text)
		}
		total += factor * d
		rest = rest[len(m[0]):]
	}
	return sign * total, nil
}

// units has the units as people write them.
func units() map[string]string {
	all := map[string]string{}
	for unit, names := range map[string]string{
		"ns": "ns nanosecond nanoseconds", "us": "us µs μs microsecond microseconds",
		"ms": "ms msec msecs millisecond milliseconds", "s": "s sec secs second seconds",
		"m": "m min mins minute minutes", "h": "h hr hrs hour hours", "d": "d day days",
	} {
		for name := range strings.FieldsSeq(names) {
			all[name] = unit
		}
	}
	return all
}
