package input_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/input/inputtest"
)

func wantError(t *testing.T, text string, err error, cause string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("%q: got the error %v, want one with %q", text, err, cause)
	}
}

func TestListSplitsAtCommasAndLineEnds(t *testing.T) {
	want := []string{"pypi.org", "10.0.0.0/8", "b"}
	for _, text := range inputtest.Values(strings.Join(want, ","), inputtest.List) {
		if got := input.List(text); !slices.Equal(got, want) {
			t.Errorf("List(%q) = %q", text, got)
		}
		if got := input.Words(text); !slices.Equal(got, want) {
			t.Errorf("Words(%q) = %q", text, got)
		}
	}
	if got := input.List("a via b, c"); !slices.Equal(got, []string{"a via b", "c"}) {
		t.Errorf("List split at a space: %q", got)
	}
}

func TestWordsKeepsAnAddressRangeTogether(t *testing.T) {
	got := input.Words("a b\t10.0.0.1 - 10.0.0.9 fd00::1 -ff web - db")
	want := []string{"a", "b", "10.0.0.1-10.0.0.9", "fd00::1-ff", "web", "-", "db"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBoolAcceptsCommonSpellings(t *testing.T) {
	for word, want := range map[string]bool{"true": true, "false": false} {
		for _, text := range inputtest.Values(word, inputtest.Bool) {
			got, ok := input.Bool(text)
			if got != want || !ok {
				t.Errorf("Bool(%q) = %v, %v", text, got, ok)
			}
		}
	}
	for _, text := range []string{"", "2", "maybe"} {
		if _, ok := input.Bool(text); ok {
			t.Errorf("%q is taken for a boolean", text)
		}
	}
}

func TestDurationAcceptsDaysWeeksAndSpaces(t *testing.T) {
	want := map[string]time.Duration{
		"0": 0, "1h30m": 90 * time.Minute, "1h 30 min": 90 * time.Minute, "1w": 168 * time.Hour, "1.5d": 36 * time.Hour,
		"720H": 720 * time.Hour, "1d12h": 36 * time.Hour, "-1s": -time.Second,
	}
	for _, text := range inputtest.Values("720h", inputtest.Duration) {
		want[text] = 720 * time.Hour
	}
	for text, duration := range want {
		got, err := input.Duration(text)
		if got != duration || err != nil {
			t.Errorf("Duration(%q) = %v, %v", text, got, err)
		}
	}
}

func TestAmbiguousDurationsAreRefusedWithTheirCause(t *testing.T) {
	for text, cause := range map[string]string{
		"60": "has no unit; write 60s, 60m, 60h or 60d", "1M": "minutes or months", "1h30": "not a duration", "3x": "not a duration",
		"": "not a duration", "1,5h": "not a duration", "-1d": "not a duration", "99999999w": "too long", "“5m”": "smart quote",
	} {
		_, err := input.Duration(text)
		wantError(t, text, err, cause)
	}
}

func TestRangeParsesFullAndShortAddressRanges(t *testing.T) {
	for text, want := range map[string]string{
		"192.168.1.200-192.168.1.220":     "192.168.1.200-192.168.1.220",
		" 192.168.1.200 - 192.168.1.220 ": "192.168.1.200-192.168.1.220",
		"192.168.1.200-220":               "192.168.1.200-192.168.1.220",
		"10.0.0.5-5":                      "10.0.0.5-10.0.0.5",
		"fd00::100-fd00::1ff":             "fd00::100-fd00::1ff",
		"fd00::-ff":                       "fd00::-fd00::ff",
	} {
		got, err := input.Range(text)
		if err != nil || got.String() != want || !input.IsRange(text) {
			t.Errorf("Range(%q) = %v, %v; IsRange = %v", text, got, err, input.IsRange(text))
		}
	}
	for text, cause := range map[string]string{
		"192.168.1.220-200":   "write 192.168.1.200-192.168.1.220",
		"192.168.1.200-256":   "from 0 to 255",
		"192.168.1.200-2.20":  "not an IP address",
		"192.168.1.200-":      "not an IP address",
		"192.168.1.200–220":   "typographic dash",
		"192.168.1.1-fd00::1": "mixes IPv4 and IPv6",
		"192.168.1.0/24":      "not a range",
	} {
		_, err := input.Range(text)
		wantError(t, text, err, cause)
	}
}

func TestMistypedAddressesAreNotNames(t *testing.T) {
	for text, cause := range map[string]string{
		"192.168.1":       "a subnet as 192.168.1.0/24",
		"192.168.1.":      "a subnet as 192.168.1.0/24",
		"192.168.1.x":     "a subnet as 192.168.1.0/24",
		"192.168.*.*":     "a subnet as 192.168.0.0/16",
		"192.168.1.256":   "from 0 to 255",
		"192.168.1.2.3":   "from 0 to 255",
		"192.168.1.2.":    "remove the dot",
		"192.168.001.010": "write 192.168.1.10",
	} {
		if !input.LooksLikeAddress(text) {
			t.Errorf("%q does not look like an address", text)
		}
		_, err := input.Address(text)
		wantError(t, text, err, cause)
	}
	for _, name := range []string{"web", "8.4", "php-8.4.1", "1.2.3.example.org", "10.0.0.1-db", "10.0.0.1.nip.io", "163.com"} {
		if input.LooksLikeAddress(name) {
			t.Errorf("the name %q looks like an address", name)
		}
	}
}

func TestMACAcceptsCommonNotations(t *testing.T) {
	for _, text := range []string{"02:42:c0:a8:01:14", "02-42-C0-A8-01-14", "0242.c0a8.0114", "0242C0A80114", " 2:42:c0:a8:1:14\n"} {
		mac, err := input.MAC(text)
		if err != nil || mac.String() != "02:42:c0:a8:01:14" {
			t.Errorf("MAC(%q) = %v, %v", text, mac, err)
		}
	}
	for _, text := range []string{"", "02:42:c0:a8:01", "02:42:c0:a8:01:14:15:16"} {
		_, err := input.MAC(text)
		wantError(t, text, err, "not a MAC address")
	}
}

func TestTypographyErrorNamesTheBadCharacter(t *testing.T) {
	for text, cause := range map[string]string{
		"“pypi.org”": "smart quote “", "* → lan": "type ->", "* –> lan": "typographic dash –", "a\u00a0b": "U+00A0", "a\u200bb": "U+200B",
		"web \x96> db": "not in UTF-8", "\x1b[32mallow": "color code",
	} {
		wantError(t, text, input.Typography(text), cause)
	}
	if err := input.Typography("Küche -> 厨房"); err != nil {
		t.Error(err)
	}
}

func TestReadFileDecodesBOMCRLFAndUTF16(t *testing.T) {
	const text = "policy=closed\n# Küche 🍳\n"
	for form, data := range inputtest.Files(text) {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := input.ReadFile(path)
		if err != nil || strings.TrimRight(string(got), "\n")+"\n" != text {
			t.Errorf("%s: got %q, %v", form, got, err)
		}
	}
	joined, err := input.Text([]byte("\ufeffa\r\n\ufeffb\r\n"))
	if err != nil || string(joined) != "a\nb\n" {
		t.Errorf("two files with a BOM, joined: got %q, %v", joined, err)
	}
}

func TestTextRejectsBinaryAndRichTextFiles(t *testing.T) {
	for data, cause := range map[string]string{
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32", "a\x00b\x00": "UTF-16 without a byte order mark", "PK\x03\x04\x00\x00": "NUL bytes",
		`{\rtf1\ansi policy=closed}`: "Rich Text Format",
	} {
		_, err := input.Text([]byte(data))
		wantError(t, data, err, cause)
	}
}

func TestReadBytesStopsAtItsLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("four"), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := input.ReadBytes(path, 4); err != nil || string(data) != "four" {
		t.Errorf("a file at the limit: got %q, %v", data, err)
	}
	for _, path := range []string{path, "/dev/zero"} {
		_, err := input.ReadBytes(path, 3)
		wantError(t, path, err, path+": longer than 3 bytes")
	}
}

func FuzzInput(f *testing.F) {
	for _, seed := range []string{"1d 12h", "10.0.0.1 - 9", "fd00::-ff", "192.168.x.", "\xff\xfea\x00\r\x00", "2:42:c0:a8:1:14"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, durationErr := input.Duration(text)
		_, addressErr := input.Address(text)
		_, macErr := input.MAC(text)
		addresses, rangeErr := input.Range(text)
		if rangeErr == nil && !addresses.IsValid() {
			t.Errorf("Range(%q) is not valid", text)
		}
		for _, err := range []error{durationErr, addressErr, macErr, rangeErr} {
			if err != nil && strings.Contains(err.Error(), "\n") {
				t.Errorf("an error of several lines: %q", err)
			}
		}
		converted, err := input.Text([]byte(text))
		if err == nil && bytes.ContainsAny(converted, "\r\x00") {
			t.Errorf("Text(%q) = %q", text, converted)
		}
	})
}
