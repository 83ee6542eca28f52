package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Any word that is no keyword is a group, so a rule with another firewall's keyword, or with the name of a site, matches
// nothing. Stored policies may have such rules, and containers in such groups, so only new policies are refused.

// synonyms maps keywords of other firewalls to weft's.
var synonyms = map[string]string{
	"all": "any", "anyone": "any", "anywhere": "any", "everyone": "any", "everything": "any", "everywhere": "any",
	"inet": "internet", "wan": "internet", "world": "internet",
	"localhost": "host",
}

// ambiguousSynonyms are also usual names of groups. They are refused only in deny rules, where a mistake leaves a path
// open.
var ambiguousSynonyms = map[string]string{"extern": "internet", "external": "internet", "outside": "internet", "public": "internet"}

// siteName matches a name that ends like a top-level domain. A group such as api.v2 does not.
var siteName = lazyregexp.New(`\.([a-z]{2,}|xn--[a-z0-9-]+)$`)

// commonSiteName matches a name with a common top-level domain. It is refused in allow rules too, where a mistaken site
// leaves egress unlimited. Words such as app and web are left out, because groups end with them.
var commonSiteName = lazyregexp.New(`\.(com|net|org|edu|gov|info|biz|io|ai|co|me|tv|cloud|xyz|eu|` +
	`at|au|be|br|ca|ch|cn|cz|de|dk|es|fi|fr|it|jp|kr|nl|no|nz|pl|pt|ru|se|uk|us)$`)

// isSitePattern reports whether a word is a site in a form that no group can have: a URL, or a name with a wildcard or a
// final dot.
func isSitePattern(word string) bool {
	if strings.HasPrefix(word, "http://") || strings.HasPrefix(word, "https://") {
		return true
	}
	name, absolute := strings.CutSuffix(word, ".")
	return (absolute || strings.HasPrefix(name, "*.")) && siteName().MatchString(name)
}

// CheckGroupNames returns an error for the first rule with a group that was probably meant as a keyword or a site.
func (p Policy) CheckGroupNames() error {
	for _, rule := range p.Deny {
		if err := rule.checkDenyGroups(); err != nil {
			return fmt.Errorf("deny %s: %w", clip(rule.String()), err)
		}
	}
	for _, rule := range p.Allow {
		if err := rule.checkAllowGroups(); err != nil {
			return fmt.Errorf("allow %s: %w", clip(rule.String()), err)
		}
	}
	return nil
}

// IsPlainGroup reports whether every rule of a new policy can have a word as a group.
func IsPlainGroup(word string) bool {
	return CanAllow(word) && ambiguousSynonyms[word] == "" && !siteName().MatchString(word)
}

// CanAllow reports whether the allow rules of a new policy can have a word as a group.
func CanAllow(word string) bool {
	looksLikeOutside := synonyms[word] != "" || commonSiteName().MatchString(word) || input.LooksLikeAddress(word) || input.IsRange(word)
	return checkGroup(word) == nil && !looksLikeOutside
}

func (r Rule) checkAllowGroups() error {
	for _, peer := range r.To {
		if commonSiteName().MatchString(peer.Group) {
			return fmt.Errorf("%q would be a group of containers, and limit nothing that leaves; "+
				"list the site in the network's option egress_allow, or allow its addresses; if it is a group, name it without dots", peer.Group)
		}
	}
	return r.checkSynonyms(synonyms)
}

func (r Rule) checkDenyGroups() error {
	for _, peer := range r.To {
		if siteName().MatchString(peer.Group) {
			return fmt.Errorf("%q would be a group of containers, and block no site; deny the site's addresses, "+
				"or list the allowed sites in the option egress_allow; if it is a group, name it without dots", peer.Group)
		}
	}
	if err := r.checkSynonyms(synonyms); err != nil {
		return err
	}
	return r.checkSynonyms(ambiguousSynonyms)
}

func (r Rule) checkSynonyms(keywords map[string]string) error {
	for _, peer := range slices.Concat(r.From, r.To) {
		if keyword := keywords[peer.Group]; keyword != "" {
			return fmt.Errorf("%q is no keyword, and would be a group of containers; write %s, or give the group another name", peer.Group, keyword)
		}
	}
	return nil
}
