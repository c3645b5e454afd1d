"""Reads the ``Config`` from the command line and the environment.

Each option is also an environment variable. An option takes precedence over its variable, and the variable over the
default.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from vizd.config.combinations import check_combinations
from vizd.config.defaults import fill_in_defaults
from vizd.config.environment import rust_log_level, unknown_variables, variable_text
from vizd.config.option import ConfigError
from vizd.config.options import OPTIONS, Config

__all__ = ["read_config"]

_Given = Mapping[str, Sequence[str]]


def read_config(options: Mapping[str, Any], environment: Mapping[str, str], given: _Given | None = None) -> Config:
    """Read and check all options.

    :param options: texts of the command line; ``None`` if an option is not given.
    :param environment: such as ``os.environ``. An empty variable counts as not set, as does one that Kubernetes
        has set to the address of a Service. An empty ``VIZD_DATA_DIR`` also turns ``--default-data-dir`` off.
    :param given: all texts of each option, in order. ``options`` has only the last one.
    :raises ConfigError: a value is invalid, a variable is unknown, or values can't be combined.
    """
    rust_level = rust_log_level(environment)
    if rust_level is not None and variable_text(environment, "VIZD_LOG_LEVEL") is None:
        environment = {**environment, "VIZD_LOG_LEVEL": rust_level}
    values = {option.attribute: option.read(options, environment) for option in OPTIONS}
    warnings = _add_repetitions(values, given or {})
    fill_in_defaults(values, environment)
    config = Config(**values, demo=bool(options.get("demo")), reading_warnings=warnings)
    _check_variable_names(config, environment)
    given_options = [option for option in OPTIONS if option.is_given(options, environment)]
    check_combinations(config, given_options)
    return config


def _add_repetitions(values: dict[str, Any], given: _Given) -> tuple[str, ...]:
    """Add the earlier texts of repeated options to ``values``, in place. Return a warning for each that is ignored.

    :raises ConfigError: a text of an option whose repetitions add up is invalid.
    """
    warnings = []
    for option in OPTIONS:
        texts = given.get(option.name, ())
        if len(texts) < 2:
            continue
        if option.parse_all is None:
            warnings.append(f"--{option.name} is given {len(texts)} times, and only the last one counts")
            continue
        try:
            values[option.attribute] = option.parse_all(texts)
        except ValueError as error:
            raise ConfigError(f"--{option.name} is given {len(texts)} times, and one is wrong: {error}") from None
    return tuple(warnings)


def _check_variable_names(config: Config, environment: Mapping[str, str]) -> None:
    """Refuse unknown variables, except for those of other programs beside a daemon that has the setting itself."""
    of_other_programs: list[str] = []
    if config.token_file or config.publish_token_file or config.operator_token_file or config.tls_client_ca:
        # The Rust example reads them.
        of_other_programs += ["VIZD_TOKEN", "VIZD_TLS_CA"]
    if config.redis_url:
        # A manifest of Kubernetes makes the URL from them.
        of_other_programs += ["VIZD_REDIS_HOST", "VIZD_REDIS_PASSWORD"]
    problems = [
        f"{name} is not a variable of the daemon: {advice}"
        for name, advice in unknown_variables(environment, [option.variable for option in OPTIONS])
        if name not in of_other_programs
    ]
    if problems:
        raise ConfigError("; ".join(problems))
