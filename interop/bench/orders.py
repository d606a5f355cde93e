"""Measures sinks, views and lakes of nested orders: `cargo xtask bench orders` runs this."""

from order_engines import ClickHouse, Engine, Flink, Mainstem
from order_input import Input
from order_jobs import JOBS
from order_judge import Judge
from shop import UNIT, Platform, argument_parser, chosen

from suitekit.measurements import report, report_peer


def main() -> None:
    options = argument_parser(__doc__).parse_args()
    names = chosen([job.name for job in JOBS], options.only)
    jobs = [job for job in JOBS if job.name in names]

    platform = Platform()
    orders = Input(platform, "orders", options.records, {job.value_format for job in jobs})
    judge = Judge(orders)

    mainstem = Mainstem(platform, orders)
    engines: list[Engine] = [mainstem]
    if options.peers == "yes":
        engines += [Flink(platform, orders, jobs), ClickHouse(platform, orders)]

    for job in jobs:
        for _ in range(options.runs):
            for engine in [it for it in engines if it.has(job)]:
                seconds, rows = engine.run(job)
                judge.check(engine.name, job, rows)

                microseconds = 1e6 * seconds / orders.count
                if seconds <= 0:
                    print(f"{job.name}: too short to measure {engine.name}; raise --records")
                elif engine is mainstem:
                    report(job.name, UNIT, microseconds)
                else:
                    report_peer(engine.name, job.name, UNIT, microseconds)


if __name__ == "__main__":
    main()
