package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/internal/safefile"
)

// savedFile stores the earlier version, from just before the plugin stops until some version serves again. It is in the
// plugin's directory, which the engine keeps in an upgrade and deletes with the plugin.
const savedFile = "weft-earlier-version.json"

// savedVersion is the format of savedFile. The command of another release may read it.
type savedVersion struct {
	Config  config
	Layer   []byte
	Machine []byte
}

// saveVersion writes an image to the plugin's directory. After a power cut, the file is whole or absent.
func saveVersion(dir string, im image) error {
	saved := savedVersion{Config: im.config, Layer: im.layer, Machine: []byte(im.machine)}
	return safefile.WriteJSON(filepath.Join(dir, savedFile), saved)
}

// loadVersion returns the image that an unfinished upgrade has left in the plugin's directory.
func loadVersion(dir string) (im image, found bool, err error) {
	path := filepath.Join(dir, savedFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return image{}, false, nil
	}
	var saved savedVersion
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		return image{}, false, fmt.Errorf("read the version from before an unfinished upgrade: %w; to do without it, delete %s", err, path)
	}
	return image{config: saved.Config, layer: saved.Layer, machine: string(saved.Machine)}, true, nil
}

// deleteVersion deletes the saved version, once the version that serves is on the disk.
func deleteVersion(dir string) error {
	if err := safefile.SyncFileSystem(dir); err != nil {
		return err
	}
	_ = os.Remove(filepath.Join(dir, savedFile)) // If it stays, the next upgrade sees that the plugin serves, and replaces it.
	return safefile.SyncFileSystem(dir)
}
