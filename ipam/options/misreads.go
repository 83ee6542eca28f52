package options

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
)

// Misreads returns an error for each IPAM option that is valid, but has another effect on a host than its author
// probably meant. Stored networks keep that effect; new ones are refused.
func Misreads(typed map[string]string, host string) (list []error) {
	for _, key := range slices.Sorted(maps.Keys(typed)) {
		if err := misread(key, typed[key], host); err != nil {
			list = append(list, fmt.Errorf("ipam option %s: %w", Clip(key), err))
		}
	}
	return list
}

// EndpointMisreads is like Misreads, for the options of an endpoint. Such options are never refused, because the engine
// sends them alike for a new container and for one that starts again.
func EndpointMisreads(typed map[string]string) (list []error) {
	for _, key := range optionspec.EndpointDHCPNames() {
		if err := misreadClientOption(key, respellEndpointOption(key, typed[key])); err != nil {
			list = append(list, fmt.Errorf("endpoint option %s: %w", key, err))
		}
	}
	return list
}

func misread(key, value, host string) error {
	switch key {
	case "dhcp":
		if inexact, ok := input.FindInexactHost(value, host); ok {
			return inexact.Missed(host)
		}
		return input.Typography(value) // check for smart quotes and similar characters, which Linux allows in interface names
	case Ranges:
		entries, _ := input.PerHost(value) // only entries with a host name need the check: ParseRequest refuses host bits in the others
		for _, entry := range entries {
			if err := checkHostBits(entry.Value); err != nil {
				return err
			}
		}
	}
	word, _, _ := strings.Cut(key, ".")
	return misreadClientOption(word, respell(key, value))
}

// hexLike matches bytes in hex as other programs print them: with dashes, spaces or Cisco's dots, without leading zeros,
// or after 0X. Short names such as db-01 do not match.
var hexLike = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`[0-9]{2}([- ][[:xdigit:]]{2}){2,}`,
	`[[:xdigit:]]{2}([- ][[:xdigit:]]{2}){4,}`,
	`[[:xdigit:]]{1,2}(:[[:xdigit:]]{1,2}){3,}`,
	`[[:xdigit:]]{4}(\.[[:xdigit:]]{4}){2,}(\.[[:xdigit:]]{2})?`,
	`0X([[:xdigit:]]{2}){2,}`,
}, "|") + `)$`)

// misreadClientOption returns an error if an option for a DHCP server is sent as text, but looks like something else.
func misreadClientOption(key, value string) error {
	if keyword, ok := clientKeyword(key, value); ok && keyword != value {
		return fmt.Errorf("%q is sent as text; for the keyword, write %s", value, keyword)
	}
	if o, _ := optionspec.FindDHCPOption(key); o.FreeText && value != strings.TrimSpace(value) {
		return errors.New("the space around the value is sent too; remove it")
	}
	if key != "client_id" || !hexLike.MatchString(value) {
		return nil
	}
	if id, err := clientID(value); err == nil && string(id[1:]) == value {
		return fmt.Errorf("%q is sent as text; write %s for these bytes, or 0x%x for the text", value, hexWithColons(value), id)
	}
	return nil
}

// hexWithColons respells a match of hexLike as 01:02:ab.
func hexWithColons(text string) string {
	var bytes []string
	isSeparator := func(r rune) bool { return strings.ContainsRune("- :.", r) }
	for _, group := range strings.FieldsFunc(strings.ToLower(strings.TrimPrefix(text, "0X")), isSeparator) {
		if len(group) == 1 {
			group = "0" + group
		}
		for pair := range slices.Chunk([]byte(group), 2) {
			bytes = append(bytes, string(pair))
		}
	}
	return strings.Join(bytes, ":")
}
