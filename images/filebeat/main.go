// This is Filebeat with only the input that reads log files.
package main

import (
	"os"

	"github.com/elastic/beats/v7/filebeat/cmd"
	"github.com/elastic/beats/v7/filebeat/input/filestream"
	input "github.com/elastic/beats/v7/filebeat/input/v2"
	"github.com/elastic/beats/v7/libbeat/beat"
	"github.com/elastic/beats/v7/libbeat/statestore"
	"github.com/elastic/elastic-agent-libs/logp"
)

func inputs(_ beat.Info, log *logp.Logger, states statestore.States) []input.Plugin {
	return []input.Plugin{filestream.Plugin(log, states)}
}

func main() {
	if cmd.Filebeat(inputs, cmd.FilebeatSettings("")).Execute() != nil {
		os.Exit(1)
	}
}
