package hostdns

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/resolver"
)

// shared lists the top-level domains that are not on the internet, but that hosts and routers use.
var shared = []string{"corp", "home", "internal", "lan", "local", "localdomain", "localhost", "test"}

// CheckDomain returns an error unless a lower-case domain can be forwarded to weft without shadowing other DNS names.
func CheckDomain(domain string) error {
	if !record.IsDNSName(domain) {
		return fmt.Errorf("%q is not a domain; write the name of a network, or a domain such as shop.test", record.Clip(domain))
	}
	top := domain[strings.LastIndexByte(domain, '.')+1:]
	if strings.Trim(top, "0123456789") == "" {
		return fmt.Errorf("%s: a domain cannot end in a number; for a network of that name, write %[1]s.internal", domain)
	}
	_, public := publicsuffix.PublicSuffix("x." + top)
	country := len(top) == 2 && !strings.ContainsAny(top, "0123456789")
	if resolver.IsPrivate(domain) || !public && !country && !slices.Contains(shared, top) {
		return nil
	}
	hint := ""
	if top != domain {
		hint = "; the option names needs a domain below .test, .internal or .home.arpa"
	}
	return fmt.Errorf("%s: others have names below .%s, which this host would no longer find; "+
		"write %[1]s.internal, and look containers up as web.%[1]s.internal%[3]s", domain, top, hint)
}
