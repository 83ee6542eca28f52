package project

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestIncludedFilesAreFound(t *testing.T) {
	for project, want := range (texts{
		"include: [db/compose.yaml]":                             "db/compose.yaml",
		"include: ['${PART:-db}/compose.yaml']":                  "db/compose.yaml",
		"include: [db/outer.yaml]":                               "db/outer.yaml db/compose.yaml",
		"include: [{path: db/outer.yaml, env_file: a.env}]":      "db/outer.yaml db/other.yaml",
		"include: [{path: [db/compose.yaml, db/other.yaml]}]":    "db/compose.yaml db/other.yaml",
		"include: [{path: db/outer.yaml, project_directory: .}]": "db/outer.yaml",
		"include: [compose.yaml, 'oci://registry.test/db', {}]":  "",
	}) {
		enterProject(t, texts{
			"compose.yaml": project, "db/compose.yaml": "", "db/other.yaml": "", "db/outer.yaml": "include: ['${INNER:-compose}.yaml']",
			"a.env": "INNER=other",
		})
		files, err := Options{Env: noEnv}.readWithIncludes(projectFiles{base: []string{"compose.yaml"}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range files[1:] {
			got = append(got, "db/"+filepath.Base(f.path))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %s", project, got, want)
		}
	}
}
