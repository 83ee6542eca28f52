package ipamapi

import (
	"errors"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// OptionPrefix is the prefix of the network and endpoint options that are passed to the address server.
const OptionPrefix = "server."

var option = lazyregexp.New(`^[\w.-]([\w. -]{0,62}[\w.-])?=\PC{0,512}$`)

// AddOption adds the user's option server.KEY=VALUE to the options of a request.
func AddOption(to *map[string]string, key, value string) error {
	if key = strings.TrimPrefix(key, OptionPrefix); len(*to) >= 16 || strings.Contains(key, "=") || !option().MatchString(key+"="+value) {
		return errors.New("give at most 16 options server.KEY=VALUE, with up to 64 letters, digits, ._- or inner spaces in KEY, " +
			"and 512 printable characters in VALUE")
	}
	if *to == nil {
		*to = map[string]string{}
	}
	(*to)[key] = value
	return nil
}
