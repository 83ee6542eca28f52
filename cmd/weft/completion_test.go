package main

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
)

// completionOf returns what the shell gets for a line: the values, and cobra's directive. That is :0 for files, :16 for
// directories, :4 for neither, and :6 if no space follows.
func completionOf(t *testing.T, p program, line string) string {
	t.Helper()
	code, out, errs := runProgram(t, p, strings.Split("__complete "+line, " ")...)
	if code != 0 || !strings.HasPrefix(errs, "Completion ended") {
		t.Errorf("%q: exit code %d: %s", line, code, errs)
	}
	return strings.Join(strings.Fields(out), " ")
}

func TestCompletionKnowsContainersNetworksAndSettings(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/networks", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"Id":"a1","Name":"lan"},{"Id":"b2","Name":"host"},{"Id":"c3","Name":"$(two words)"}]`)
	})
	mux.HandleFunc("/containers/json", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `[{"Names":["/web"]},{"Names":["/db"]}]`)
	})
	p := programWithEngine(t, mux)
	for line, want := range map[string]string{
		"explain ":                "db host web :4",
		"explain web h":           "host :4",
		"ps -o ":                  "json wide :4",
		"status -o y":             "yaml :4",
		"network update lan -o ":  ":4",
		"explain web d":           "db :4",
		"explain web db ":         ":4",
		"publish web ":            ":4",
		"drain web d":             "db :4",
		"address history w":       "web :4",
		"address pin web ":        "db web :4",
		"address pin --network l": "lan :4",
		"migrate --network ":      "c3 lan :4",
		"test lan c":              "c3 :4",
		"network create ":         ":4",
		"network antispoof l":     "lan :4",
		"network antispoof lan ":  "off on :4",
		"policy set lan ":         ":0",
		"upgrade ":                ":16",
		"set GRACE=1m LOG":        "LOG_FORMAT= LOG_LEVEL= :6",
		"set engine.source=/":     ":0",
		"install en":              "engine.source= :6",
	} {
		if got := completionOf(t, p, line); got != want {
			t.Errorf("%q completes to %q, want %q", line, got, want)
		}
	}
}

func TestCompletionIsSilentWithoutDocker(t *testing.T) {
	hanging := programWithEngine(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	hanging.nameTimeout = time.Millisecond
	refusing := programWithEngine(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	for name, p := range map[string]program{"absent": testProgram(t, nil), "hanging": hanging, "refusing": refusing} {
		for line, want := range map[string]string{"ping ": ":4", "test ": ":4", "set MET": "METRICS= :6"} {
			if got := completionOf(t, p, line); got != want {
				t.Errorf("Docker is %s: %q completes to %q, want %q", name, line, got, want)
			}
		}
	}
}

func TestCompletionHasAllSettingsOfPlugin(t *testing.T) {
	config, err := os.ReadFile("../../plugin.json")
	if err != nil {
		t.Fatal(err)
	}
	var plugin engine.Managed
	plugin.Config = config
	all, _, err := settings.Read(&plugin)
	if names := optionspec.Plugin.Names(); err != nil || !slices.Equal(all.Names(), names) {
		t.Errorf("internal/optionspec has %q, and plugin.json has %q (%v)", names, all.Names(), err)
	}
}
