// Package netbox keeps weft's networks and addresses in NetBox, as prefixes and IP addresses. A space is the ID of a
// VRF, or empty for the global table.
//
// The ownership mark is the tag "weft" and a line in the comments. The tag lets permissions be limited to weft's
// records; the comments are not copied when somebody clones a record.
package netbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
)

const (
	prefixes  = "ipam/prefixes/"
	addresses = "ipam/ip-addresses/"
	ranges    = "ipam/ip-ranges/"
	tag       = "weft"
)

// Config says where NetBox is, how to authenticate, and which VRF and container prefixes to use.
type Config struct {
	URL, CAFile, Token string
	// OldCiphers admits a server that has only RSA key exchange.
	OldCiphers bool
	VRF        string // the name of the VRF for networks without server.vrf
	Containers []netip.Prefix
}

type system struct {
	api *rest.Client
	vrf string
}

// record has the fields that this package reads from any NetBox object.
type record struct {
	ID                          int
	Name, Description, Comments string
	Prefix, Address             netip.Prefix
	IsPool                      bool         `json:"is_pool"`
	Start                       netip.Prefix `json:"start_address"`
	End                         netip.Prefix `json:"end_address"`
	Populated                   bool         `json:"mark_populated"`
	VRF                         struct{ ID int }
	Status                      struct{ Value string }
	Tags                        []slug
}

type slug struct {
	Slug string `json:"slug"`
}

var tokenForm = regexp.MustCompile(`^[!-~]+$`)

// Open checks the token and the configuration, and creates the tag if it is missing.
func Open(ctx context.Context, c Config) (server.Backend, error) {
	if !tokenForm.MatchString(c.Token) {
		return nil, errors.New(`the token is not one word; give it without "Token" or "Bearer"`)
	}
	scheme := "Token "
	if strings.HasPrefix(c.Token, "nbt_") {
		scheme = "Bearer "
	}
	base := strings.TrimSuffix(strings.TrimRight(c.URL, "/"), "/api") + "/api"
	api, err := rest.New(rest.Config{Name: "NetBox", URL: base, CAFile: c.CAFile, OldCiphers: c.OldCiphers, Authorization: scheme + c.Token, Secrets: []string{c.Token}})
	if err != nil {
		return nil, err
	}
	s := &system{api, c.VRF}
	for _, path := range []string{prefixes, addresses, "extras/tags/"} {
		err := api.Do(ctx, http.MethodGet, path, url.Values{"limit": {"1"}}, nil, new(struct{}))
		if status := rest.Status(err); status == http.StatusUnauthorized || status == http.StatusForbidden {
			return nil, fmt.Errorf("%w; check NETBOX_TOKEN, and that its user may view %s", err, path)
		} else if status != 0 {
			return nil, fmt.Errorf("%w; check that %s is NetBox's own URL", err, c.URL)
		} else if err != nil {
			return nil, err
		}
	}
	if _, err := s.Space(ctx, nil); err != nil {
		return nil, err
	}
	for _, p := range c.Containers {
		if found, err := s.search(ctx, prefixes, url.Values{"prefix": {p.String()}, "status": {"container"}}); err != nil {
			return nil, err
		} else if len(found) == 0 {
			return nil, fmt.Errorf("--container %s: NetBox has no such prefix with the status Container; create it there", p)
		}
	}
	tags, err := s.search(ctx, "extras/tags/", url.Values{"slug": {tag}})
	if err == nil && len(tags) == 0 {
		if err = api.Do(ctx, http.MethodPost, "extras/tags/", nil, map[string]string{"name": tag, "slug": tag}, nil); err != nil {
			err = fmt.Errorf("create tag: %w; create a tag with the slug %q in NetBox", err, tag)
		}
	}
	return ledger.New(s, c.Containers), err
}

// search returns the records of all result pages. It does not follow NetBox's links, which name the wrong host behind
// many proxies.
func (s *system) search(ctx context.Context, path string, query url.Values) (all []record, err error) {
	query.Set("limit", strconv.Itoa(rest.PageSize))
	for range rest.MaxPages {
		query.Set("offset", strconv.Itoa(len(all)))
		var page struct {
			Next    string
			Results []record
		}
		if err := s.api.Do(ctx, http.MethodGet, path, query, nil, &page); err != nil {
			return nil, err
		} else if page.Results == nil {
			return nil, fmt.Errorf("the answer of NetBox for %s has no results; check the URL", path)
		}
		all = append(all, page.Results...)
		if page.Next == "" {
			return all, nil
		}
	}
	return nil, fmt.Errorf("NetBox has more than %d pages of %s", rest.MaxPages, path)
}

// equal returns a filter for a text, or no filter for "null", which NetBox interprets as a missing value.
func equal(field, text string) url.Values {
	if text == "null" {
		return url.Values{}
	}
	return url.Values{field: {text}}
}

// searchIn searches one VRF. NetBox ignores filters that it does not know, so callers check what they get.
func (s *system) searchIn(ctx context.Context, space, path string, query url.Values) ([]record, error) {
	query.Set("vrf_id", space)
	if space == "" {
		query.Set("vrf_id", "null")
	}
	found, err := s.search(ctx, path, query)
	return slices.DeleteFunc(found, func(r record) bool { return r.space() != space }), err
}

func (s *system) Space(ctx context.Context, options map[string]string) (string, error) {
	known := func(key string) bool { return key == "vrf" || key == ledger.GatewayOption }
	if err := ledger.Unknown(options, known, "NetBox has server.vrf and server.gateway"); err != nil {
		return "", err
	}
	name, given := options["vrf"]
	if !given {
		name = s.vrf
	}
	if name == "" {
		return "", nil
	}
	found, err := s.search(ctx, "ipam/vrfs/", equal("name", name))
	found = slices.DeleteFunc(found, func(r record) bool { return r.Name != name })
	if err != nil {
		return "", err
	} else if len(found) != 1 {
		return "", server.Refuse("NetBox has %d VRFs named %q; give a name that exactly one has", len(found), name)
	}
	return strconv.Itoa(found[0].ID), nil
}

func (s *system) Delete(ctx context.Context, ref string) error {
	return s.api.Do(ctx, http.MethodDelete, ref, nil, nil, nil)
}

func (r record) space() string {
	if r.VRF.ID == 0 {
		return ""
	}
	return strconv.Itoa(r.VRF.ID)
}

// marks splits the comments of a tagged record into weft's lines, without their "weft: " prefix, and the text that
// people wrote.
func (r record) marks() (ours []string, notes string) {
	if !slices.Contains(r.Tags, slug{tag}) {
		return nil, r.Comments
	}
	for line := range strings.Lines(r.Comments) {
		if mark, ok := strings.CutPrefix(strings.TrimSpace(line), "weft: "); ok {
			ours = append(ours, mark)
		} else {
			notes += line
		}
	}
	return ours, notes
}

// newRecord returns the fields that every record created by weft has.
func newRecord(space, comments, description string) map[string]any {
	fields := map[string]any{"status": "active", "tags": []slug{{tag}}, "comments": comments, "description": description}
	if id, err := strconv.Atoi(space); err == nil {
		fields["vrf"] = id
	}
	return fields
}
