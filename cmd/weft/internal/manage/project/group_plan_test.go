package project

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
)

// groupsOf returns the groups that the services of the project shop get, and the notes.
func groupsOf(t *testing.T, project string) (string, []string, error) {
	t.Helper()
	p := Plan{options: Options{Driver: "weft:latest"}, config: mustConfig(t, "name: shop\n"+project)}
	groups, err := p.chooseGroups(compare.Networks{
		"proxy": {Driver: "weft:latest"},
		"lan":   {Driver: "weft:latest", Options: texts{"mode": "macvlan"}},
	})
	var list []string
	for _, g := range groups {
		list = append(list, fmt.Sprintf("%s@%s=%s", g.service, g.key, g.value))
	}
	return strings.Join(list, " "), p.notes, err
}

func TestServicesGetGroupsThatRulesCanName(t *testing.T) {
	const own = "\nnetworks: {default: {driver: weft}}"
	for project, want := range (texts{
		"services: {web: {}, db: {}}" + own:                                                      "db@default=db web@default=web",
		"services: {Web: {}, api.example.com: {}, _x: {}}" + own:                                 "Web@default=web _x@default=x api.example.com@default=api-example-com",
		"services: {host: {}, tcp: {}, world: {}, public: {}}" + own:                             "host@default=shop_host public@default=shop_public tcp@default=shop_tcp world@default=shop_world",
		"services: {DB: {}, db: {}}" + own:                                                       "DB@default=db db@default=shop_db",
		"services: {web: {}, vpn: {network_mode: 'service:web'}}" + own:                          "web@default=web",
		"services: {web: {}, old: {networks: {default: {driver_opts: {group: 'web,x'}}}}}" + own: "web@default=shop_web",

		"services: {db: {}}\nnetworks: {default: {driver: weft, name: shop_default}}":           "db@default=db",
		"services: {db: {}}\nnetworks: {default: {driver: weft, name: common}}":                 "db@default=shop_db",
		"services: {db: {}}\nnetworks: {default: {external: true, name: proxy}}":                "db@default=shop_db",
		"services: {db: {}}\nnetworks: {default: {driver: weft, driver_opts: {mode: overlay}}}": "db@default=shop_db",
		"services: {db: {}}\nnetworks: {default: {driver: weft, driver_opts: {group: iot}}}":    "db@default=db,iot",
	}) {
		if got, _, err := groupsOf(t, project); got != want || err != nil {
			t.Errorf("%s\ngot %s, %v\nwant %s", project, got, err, want)
		}
	}
}

func TestNetworksWithoutPoliciesGetNoGroups(t *testing.T) {
	got, notes, err := groupsOf(t, `
services: {vpn: {networks: {back: null, gone: null, lan: null, old: null, tunnel: null}}}
networks:
  back: {driver: weft}
  gone: {external: true, name: gone}
  lan: {external: true, name: lan}
  old: {}
  tunnel: {driver: weft, driver_opts: {egress: "group:vpn"}}
`)
	if got != "vpn@back=vpn" || len(notes) != 4 || err != nil {
		t.Errorf("got %s, %q, %v", got, notes, err)
	}
}

func TestGroupsAreRefusedWithTheNextStep(t *testing.T) {
	long := strings.Repeat("x", 64)
	for project, want := range (texts{
		"services: {web: {}}": "type: weft migrate --in-place",
		"services: {" + long + ": {}}\nnetworks: {default: {driver: weft}}": "write group: NAME below services." + long + ".networks.default.driver_opts",
	}) {
		if _, _, err := groupsOf(t, project); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", project, err, want)
		}
	}
}

// planGroups plans the groups of the project in the working directory. config stands for the output of Compose.
func planGroups(t *testing.T, config string) *GroupPlan {
	t.Helper()
	o := Options{Driver: "weft", Env: func(string) string { return "" }}
	files, err := findFiles(o)
	if err != nil {
		t.Fatal(err)
	}
	p := &Plan{options: o, files: files, config: mustConfig(t, config)}
	groups, err := p.chooseGroups(nil)
	if err := errors.Join(err, p.readUserFiles()); err != nil {
		t.Fatal(err)
	}
	return &GroupPlan{plan: p, groups: groups}
}

func TestGroupsAreWrittenWhereTheServicesNameTheirNetworks(t *testing.T) {
	files := texts{
		"compose.yaml":          "services:\n  web:\n    image: web # the shop\n  db:\n    image: db\n",
		"compose.override.yaml": "services:\n  db:\n    networks:\n      - default\n",
	}
	enterProject(t, files)
	g := planGroups(t, "name: shop\nservices: {web: {}, db: {}}\nnetworks: {default: {driver: weft}}")
	if err := errors.Join(g.planEdits(), steps.Runner{Out: io.Discard}.Run(t.Context(), g.Steps()...)); err != nil {
		t.Fatal(err)
	}
	for name, want := range (texts{
		"compose.yaml": `services:
  web:
    image: web # the shop
    networks: # added by weft policy groups
      default: # added by weft policy groups
        driver_opts: # added by weft policy groups
          group: web # added by weft policy groups
  db:
    image: db
`,
		"compose.override.yaml": `services:
  db:
    networks:
      default: # converted by weft policy groups from:       - default
        driver_opts: # added by weft policy groups
          group: db # added by weft policy groups
`,
	}) {
		got, _ := readFile(name)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if composefile.Migrate.Revert(got) != got {
			t.Errorf("weft migrate --undo would change the groups in %s", name)
		}
	}
}

func TestGroupsOfAFileInBracesAreGivenToPaste(t *testing.T) {
	enterProject(t, texts{"compose.yaml": `{"services": {"web": {"image": "web"}}}`})
	g := planGroups(t, "name: shop\nservices: {web: {}}\nnetworks: {default: {driver: weft}}")
	cause := g.planEdits()
	if cause == nil {
		t.Fatal("the file was edited")
	}
	layout, _ := errors.AsType[LayoutError](g.byHand(cause))
	pasted := mustConfig(t, strings.Join(layout.ByHand[1:], "\n"))
	if got := pasted.Services["web"].endpointOptions("default")["group"]; got != "web" {
		t.Errorf("got group %q from %q", got, layout.ByHand)
	}
}

func TestRulesThatNameAServiceInPlaceOfItsGroupAreNoted(t *testing.T) {
	enterProject(t, texts{"compose.yaml": "services:\n  db:\n"})
	g := planGroups(t, "name: shop\nservices: {db: {}}\nnetworks: {default: {driver: weft, name: common, driver_opts: {allow: lan -> db}}}")
	g.noteRulesWithServices()
	if got := strings.Join(g.plan.notes, "\n"); !strings.Contains(got, "write shop_db there") {
		t.Errorf("got %q", got)
	}
}

// runningPolicy is a [Policies] whose networks all have one policy, or that of the file if it is "".
type runningPolicy string

func (text runningPolicy) InEffect(_ context.Context, _ string, _ uint32, ofFile policy.Policy) (KeptPolicy, error) {
	if text == "" {
		return KeptPolicy{Policy: ofFile}, nil
	}
	p, err := policy.Parse(string(text))
	return KeptPolicy{Policy: p}, err
}

func TestRulesMoveIntoPolicyFile(t *testing.T) {
	const (
		service = "services:\n  web:\n    networks:\n      default:\n        driver_opts: {group: web}\n"
		before  = service + "networks:\n  default:\n    driver: weft\n    driver_opts:\n      mode: overlay\n      policy: closed\n" +
			"      allow: |\n        # the shop\n        lan -> web tcp 80 # clients\n\n        web -> db\n      dns: \"true\" # names\n"
		after = service + "networks:\n  default:\n    driver: weft\n    driver_opts:\n      mode: overlay\n      dns: \"true\" # names\n" +
			"      policy_name: ${COMPOSE_PROJECT_NAME}_default # added by weft policy init\n      egress: driver # added by weft policy init\n"
		heading = "# To apply a change: sudo weft policy set shop_default shop_default.policy\n"
		own     = "policy=closed\n# the shop\nallow lan -> web tcp 80 # clients\n\nallow web -> db\n"
	)
	for inEffect, want := range map[runningPolicy]string{
		"": own,
		"deny a -> b": "policy=open\ndeny a -> b\n\n# The Compose file had these lines, which were not in effect:\n" +
			"# policy=closed\n# # the shop\n# allow lan -> web tcp 80 # clients\n# \n# allow web -> db\n",
	} {
		enterProject(t, texts{"compose.yaml": before})
		g := planGroups(t, "name: shop\n"+before)
		names, err := g.plan.chooseNames(t.Context(), nil, inEffect)
		g.policies, g.names = inEffect, names
		if err := errors.Join(err, g.planEdits(), steps.Runner{Out: io.Discard}.Run(t.Context(), g.Steps()...)); err != nil {
			t.Fatal(err)
		}
		for name, want := range (texts{"compose.yaml": after, "shop_default.policy": heading + want}) {
			got, _ := readFile(name) // A missing file differs too.
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", name, diff)
			}
		}
		if _, err := g.plan.chooseNames(t.Context(), nil, runningPolicy("deny c -> d")); err == nil || !strings.Contains(err.Error(), "rename it") {
			t.Errorf("a policy file with other rules: %v", err)
		}
	}
}
