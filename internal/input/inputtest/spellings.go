// Package inputtest has the one table of spellings against which every option, setting and file is tested.
package inputtest

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"
)

// Kind says which other spellings a value has.
type Kind int

// The kinds of values. All may have space and line ends around them.
const (
	Plain    Kind = iota // In a Plain value, such as an interface name, case matters.
	Keyword              // In a Keyword, case does not matter.
	Bool                 // A Bool is true or false.
	List                 // A List has entries with commas between them.
	Duration             // A Duration has the form of time.ParseDuration.
)

// KindOf guesses the kind from a value. It cannot tell a Keyword, or a List with one entry, from Plain.
func KindOf(value string) Kind {
	_, err := time.ParseDuration(value)
	switch {
	case value == "true" || value == "false":
		return Bool
	case err == nil && value != "0":
		return Duration
	case strings.Contains(value, ","):
		return List
	}
	return Plain
}

// Values returns the other spellings that must mean the same as value.
func Values(value string, kind Kind) []string {
	spellings := []string{" " + value, value + " ", "\t" + value + "\n", value + "\r\n"}
	switch kind {
	case Plain:
	case Keyword:
		spellings = append(spellings, cases(value)...)
	case Bool:
		spellings = append(spellings, booleans(value == "true")...)
	case List:
		spellings = append(spellings, lists(strings.Split(value, ","))...)
	case Duration:
		spellings = append(spellings, durations(value)...)
	}
	return slices.DeleteFunc(spellings, func(spelling string) bool { return spelling == value })
}

func cases(word string) []string {
	if word == "" {
		return nil
	}
	return []string{strings.ToUpper(word), strings.ToUpper(word[:1]) + word[1:]}
}

func booleans(value bool) []string {
	words := []string{"false", "no", "off"}
	if value {
		words = []string{"true", "yes", "on"}
	}
	spellings := slices.Clone(words)
	for _, word := range words {
		spellings = append(spellings, cases(word)...)
	}
	return spellings
}

func lists(entries []string) []string {
	return []string{
		strings.Join(entries, ", "),
		strings.Join(entries, " , "),
		strings.Join(entries, ",") + ",",
		strings.Join(entries, "\n") + "\n",
		strings.Join(entries, "\r\n") + "\r\n",
		strings.Join(entries, ",\n  ") + ",\n",
	}
}

func durations(value string) []string {
	const day = 24 * time.Hour
	duration, err := time.ParseDuration(value)
	if err != nil || duration%time.Second != 0 {
		return nil
	}
	seconds := int64(duration / time.Second)
	spellings := []string{fmt.Sprintf("%d s", seconds), fmt.Sprintf("%dS", seconds), fmt.Sprintf("%d seconds", seconds)}
	if duration%day == 0 {
		days := int64(duration / day)
		spellings = append(spellings, fmt.Sprintf("%dd", days), fmt.Sprintf("%d days", days))
	}
	return spellings
}

// Files returns a text as editors save it, by the name of the form. The text has LF as its line ends.
func Files(text string) map[string][]byte {
	const bom = "\ufeff"
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string][]byte{
		"UTF-8":              []byte(text),
		"no final line end":  []byte(strings.TrimRight(text, "\n")),
		"empty lines at end": []byte(text + "\n\n"),
		"CRLF":               []byte(crlf),
		"CR":                 []byte(strings.ReplaceAll(text, "\n", "\r")),
		"BOM":                []byte(bom + text),
		"BOM and CRLF":       []byte(bom + crlf),
		"UTF-16LE":           encodeUTF16(bom+crlf, binary.LittleEndian),
		"UTF-16BE":           encodeUTF16(bom+crlf, binary.BigEndian),
	}
}

func encodeUTF16(text string, order binary.AppendByteOrder) []byte {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}
