"""Describes how one run is adapted to the machine, by a calibration or by the run that it is compared with."""

from dataclasses import dataclass, field
from pathlib import Path

from lab.experiments.experiment import Experiment
from lab.sizing import corrections
from lab.sizing.calibration import Calibration, has_reference_load
from lab.sizing.caps import CpuCaps, DoesNotFit
from lab.sizing.corrections import Corrections, reference
from lab.sizing.fit import Fit, corrections_for
from lab.sizing.record import stored_settings


@dataclass(frozen=True, slots=True)
class Adaptation:
    """Holds all that a run takes from outside its experiment.

    Args:
        corrections: the values for this machine.
        caps: those of the run that this one is compared with, or None if the run sets its own.
        app_use_cores: the steady use of an app node, if the calibration can predict it.
        system_cpu_share: what kubelet and runtime keep on a full node, if the run has the nodes of the calibration.
    """

    corrections: Corrections = field(default_factory=Corrections)
    caps: CpuCaps | None = None
    app_use_cores: float | None = None
    system_cpu_share: float | None = None

    @classmethod
    def from_calibration(cls, experiment: Experiment, calibration: Calibration, fit: Fit) -> "Adaptation":
        """Adapt the experiment. `fit` is that of the same experiment, or that of another arm of its comparison.

        Raises:
            DoesNotFit: the caps will need more cores than the machine has.
        """
        found = corrections_for(fit, calibration)
        adapted = found.apply(experiment)
        own_fit = Fit(adapted, fit.measured, fit.host_cores)
        if error := own_fit.refusal(adapted.workload.pods, adapted.shape.cap_multiple):
            raise DoesNotFit(error.tried, f"{error.cause}, by the calibration", f"{error.next_step}; to measure again: lab calibrate")
        if found.kept_by_user(experiment) or experiment.components or experiment.consul != reference().consul:
            return cls(found)
        usual = reference().shape
        has_usual_shape = experiment.shape == usual and corrections.MULTIPLE not in experiment.user_set
        has_usual_pods = has_reference_load(experiment) and experiment.workload.pods == reference().workload.pods
        share = calibration.system_cpu_share if has_usual_shape and has_usual_pods else None
        return cls(found, None, round(own_fit.use(adapted.workload.pods).app_cores, 4), share)

    @classmethod
    def of_run(cls, folder: Path) -> "Adaptation | None":
        """Return the corrections and the caps of a stored run, if it has caps."""
        settings = stored_settings(folder)
        if "core_cap_cores" not in (caps := settings.get("caps", {})):
            return None
        fixed = CpuCaps(caps["app_cap_cores"], caps["core_cap_cores"], caps.get("consul_cap_cores", 0.0))
        return cls(Corrections(settings.get("calibrated_values") or settings.get("corrections", {})), fixed)
