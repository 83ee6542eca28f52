package input

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/lazyregexp"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": week, "week": week, "weeks": week,
}

// durationTerm matches a number and its unit at the start of a text.
var durationTerm = lazyregexp.New(`^([0-9]+(?:\.[0-9]+)?)[ \t]*([a-zA-Z]*)[ \t]*`)

// Duration reads what time.ParseDuration reads, and also days and weeks, units in any case or written out, and spaces:
// 30d, 1w, 720H, "2 days", "1h 30m". Only a duration in Go's own form can be negative.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	total, err := time.ParseDuration(text)
	if err == nil {
		return total, nil
	}
	if text == "" {
		return 0, notADuration(text)
	}
	for rest := text; rest != ""; {
		term := durationTerm().FindStringSubmatch(rest)
		if term == nil {
			return 0, notADuration(text)
		}
		rest = rest[len(term[0]):]
		number, unitName := term[1], term[2]
		if term[0] == text && unitName == "" {
			return 0, fmt.Errorf("%q has no unit; write %[2]ss, %[2]sm, %[2]sh or %[2]sd", clip(text), clip(number))
		}
		if unitName == "M" {
			return 0, fmt.Errorf("%q could mean minutes or months; write m for minutes, and a month as 30d", clip(text))
		}
		unit, known := durationUnits[strings.ToLower(unitName)]
		if !known {
			return 0, notADuration(text)
		}
		count, err := strconv.ParseFloat(number, 64)
		nanoseconds := math.Round(count * float64(unit))
		if err != nil || float64(total)+nanoseconds >= math.MaxInt64 {
			return 0, fmt.Errorf("%q is too long; write a shorter duration, as 365d", clip(text))
		}
		total += time.Duration(nanoseconds)
	}
	return total, nil
}

func notADuration(text string) error {
	if err := Typography(text); err != nil {
		return err
	}
	return fmt.Errorf("%q is not a duration; write it as 90s, 5m, 24h or 30d", clip(text))
}
