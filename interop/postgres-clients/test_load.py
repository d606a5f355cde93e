"""`mainstem load` on files as people save them. DuckDB reads the plain form of the same rows."""

import datetime
import gzip
import json
import os
import pty
import re
import signal
import subprocess
from decimal import Decimal
from functools import cache
from pathlib import Path
from unittest import mock

import duckdb
import openpyxl
from servers import TIMEOUT, Case

from suitekit.processes import start
from suitekit.servers import MAINSTEM, Dev, folder, until

dev = cache(Dev)
FILES = folder()
NAMES = ["city", "zip", "sold", "units", "price"]
SALES = [
    (
        ["Köln", "Lyon"][n % 2],
        f"{n * 977:05}",
        datetime.date(2026, 1, 1 + n),
        n + 1,
        Decimal(n * 9975 - 500) / 100,
    )
    for n in range(30)
]
TOTALS = (
    "SELECT count(*), min(city), min(zip), max(sold), max(units), sum(price)::decimal(18, 2) FROM "
)


def write(name: str, content: str | bytes) -> Path:
    path = FILES / name
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return path


def table(row: str, separator: str = ",") -> str:
    return "\n".join([separator.join(NAMES), *(row.format(*sale) for sale in SALES), ""])


PLAIN = table("{},{},{},{},{}")


def command(*arguments: object) -> list[str]:
    addresses = dev().addresses
    return [
        MAINSTEM,
        "load",
        *([] if "--no-stream" in arguments else ["--stream"]),
        *map(str, arguments),
        "-b",
        addresses["kafka"],
        "--sql-url",
        addresses["sql"],
    ]


def load(*arguments: object, code: int = 0, stdin: str = "") -> str:
    done = subprocess.run(
        command(*arguments),
        input=stdin,
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )
    assert done.returncode == code, done
    return done.stdout + done.stderr


class Load(Case):
    def check_totals(self, stream: str) -> None:
        expected = duckdb.sql(f"{TOTALS} '{write('judge.csv', PLAIN)}'").fetchall()
        self.assertEqual(dev().query(TOTALS + stream), expected, stream)

    def test_each_convention_gives_the_same_totals(self) -> None:
        german = table("{};{};{:%d,%m,%Y};{};{:,} €", ";").translate(str.maketrans(",.", ".,"))
        for name, content, *options in [
            ("plain.csv", PLAIN),
            ("packed.csv.gz", gzip.compress(PLAIN.encode())),
            ("american.csv", "Sales in January\n\n" + table('{},{},{:%m/%d/%Y},{},"${:,}"')),
            ("german.csv", german.encode("cp1252"), "--encoding=windows-1252"),
            ("wide.txt", table("{}\t{}\t{:%d %b %Y}\t{}\t{}", "\t").encode("utf-16")),
            ("summed.csv", PLAIN + "Total,,,465,\n", "--totals=skip"),
            ("unlabelled.csv", PLAIN + ",,,465,\n", "--totals=skip"),
            ("short.csv", PLAIN.replace("price", "price,remark"), "--short-rows=pad"),
            ("keyed.csv", PLAIN, "--key=units"),
        ]:
            load(write(name, content), *options)
            self.check_totals(name.split(".")[0])

    def test_workbook_parquet_and_pipe(self) -> None:
        book = openpyxl.Workbook()
        for row in [["Sales in January"], [], NAMES, *SALES]:
            book.active.append(row)
        book.create_sheet("Notes").append(["none"])
        book.save(FILES / "book.xlsx")
        self.assertIn("--sheet Sheet or --sheet Notes", load(FILES / "book.xlsx", code=2))
        load(FILES / "book.xlsx", "--sheet=Sheet")

        duckdb.sql(f"COPY (FROM '{write('judge.csv', PLAIN)}') TO '{FILES}/typed.parquet'")
        load(FILES / "typed.parquet")
        load("-", "--name=piped", stdin=PLAIN)
        for stream in ["book_sheet", "typed", "piped"]:
            self.check_totals(stream)

    def test_a_decimal_comma_in_text_changes_no_number_of_a_workbook(self) -> None:
        book = openpyxl.Workbook()
        for row in [["price", "weight"], ["1,5", 1.125]]:
            book.active.append(row)
        book.save(FILES / "marks.xlsx")
        self.assertIn("--decimal comma", load(FILES / "marks.xlsx", code=2))
        load(FILES / "marks.xlsx", "--decimal=comma")
        self.assertEqual(dev().query("SELECT price, weight FROM marks"), [(1.5, 1.125)])

    def test_different_texts_of_a_workbook_stay_different(self) -> None:
        book = openpyxl.Workbook()
        for row in [
            ["Items"],
            [],
            [None, "price", "item", "weight"],
            [None, "1.5", "1.1", "1.5"],
            [None, "2.50", "1.10", "1.50"],
            [None, "7", "2.1", 9],
        ]:
            book.active.append(row)
        book.save(FILES / "items.xlsx")
        load(FILES / "items.xlsx")
        self.assertEqual(
            dev().query("SELECT item, price, weight FROM items ORDER BY 1"),
            [("1.1", 1.5, 1.5), ("1.10", 2.5, 1.5), ("2.1", 7, 9)],
        )

    def test_an_odd_cell_need_not_cost_its_row(self) -> None:
        path = write("staff.csv", "boss,pay\nxx,900\n" + "1,10\n" * 25)
        self.assertRegex(load(path, "--odd-cells=null"), 'line 2: "xx".*so it is NULL')
        self.assertEqual(dev().query("SELECT count(boss), sum(pay) FROM staff"), [(25, 1150)])
        for options in [[], ["--odd-cells=null", "--key=boss"]]:
            self.assertIn("1 row would be rejected", load(path, "--dry-run", *options))

    def test_unusual_layouts_are_read_or_named(self) -> None:
        ragged = write("ragged.csv", "a;b;c\nx;1;2\n" + "y;1\n" * 9)
        self.assertIn("--short-rows pad", load(ragged, "--dry-run", code=2))
        self.assertIn('{"a":"y","b":1,"c":null}', load(ragged, "--dry-run", "--short-rows=pad"))

        rotated = write("access.log.1", "GET /a\nGET /b,c\n")
        self.assertIn('{"line":"GET /a"}\n{"line":"GET /b,c"}', load(rotated, "--dry-run"))
        self.assertIn('{"a":"x","n":1}', load(write("table.log.1", "a,n\nx,1\n"), "--dry-run"))

        preamble = "".join(f"label {n},text\n" for n in range(24))
        export = write("export.csv", preamble + "a,b,c\n" + "x,1,2\n" * 5)
        self.assertIn("--skip-lines 24", load(export, "--dry-run"))
        self.assertIn('{"a":"x","b":1,"c":2}', load(export, "--dry-run", "--skip-lines=24"))

        seconds = write("seconds.csv", "at\n1767225600\n")
        self.assertIn("looks like seconds", load(seconds, "--dry-run", "--time=at"))

    def test_a_stray_line_is_asked_about_and_costs_only_itself(self) -> None:
        lines = [json.dumps({"ms": 10, "at": "2026-01-01T08:00:00+02:00"})] * 1500
        lines[700:700] = ['{"ms":10.5,"err":{"code":7}}', '{"ms":"20"}', '{"ms":"slow"}']
        path = write("app.log", "\n".join(["[main] listening on :3000", *lines]))
        self.assertRegex(load(path, code=2), "(?s)nothing was written.*--rejections allow")
        self.assertNotIn("app", dev().command("topic", "list").split())

        output = load(path, "--rejections=allow")
        self.assertRegex(output, r"(?s)Rejected 2 rows.*line 1: .*line 704: .slow")
        self.assertEqual(
            dev().query("SELECT sum(ms), max(err->>'code'), extract(hour FROM max(at)) FROM app"),
            [(Decimal("15030.5"), "7", 6)],
        )

    def test_doubt_is_an_error_that_names_the_option(self) -> None:
        for content, option in [
            ("d,n\n01/02/2026,1\n", "--date-order dmy"),
            ("d,n\n13/02/2026,1\n02/13/2026,1\n", "--date-order dmy"),
            ("a;n\nx;1.234\n", "--decimal point"),
            ('a,n\nx,"1,234"\n', "--decimal point"),
            ("x,1\ny,2\n", "--header no"),
            ("Kunde,,\nAda,Rom,rot\nBo,Ulm,blau\n", "--skip-lines"),
            ("a,n\nx,9\ny,100\nz,many\n", "--type n=number"),
            ("a,n\nx,1\nTotal,1\n", "--totals skip"),
            ("a,n\nx,1\ny,2\n,3\n", "--totals skip"),
            ("a,n\nx,1\ny,2\nTotal sales,3\n", "--totals skip"),
            ("a,n\nw,7\nx,11\ny,2.5\nz,9\nИтого,29.5\n", "--totals skip"),
            ("a,n\nx,1E5\ny,204\n", "--type n=text"),
            (b"a,n\nK\xf6ln,1\n", "--encoding windows-1252"),
        ]:
            self.assertIn(option, load(write("doubt.csv", content), code=2))
        self.assertNotIn("doubt", dev().command("topic", "list"))

    def test_cells_keep_their_meaning(self) -> None:
        time = "2000-10-10T20:55:36Z"
        for cells, expected in [
            (["12,-", "3,50-", "\u20135"], [12, -3.5, -5]),
            (["$ 9.50", "$ -", "#DIV/0!"], [9.5, 0, None]),
            (["9 kr", "100 kr"], [9, 100]),
            (["1E5", "2.5"], [100000, 2.5]),
            (["1", "2", "3"], [1, 2, 3]),
            (["10/Oct/2000:13:55:36 -0700", "Tue, 10 Oct 2000 20:55:36 GMT"], [time, time]),
            (["Tue Oct 10 20:55:36 +0000 2000", "0000-00-00"], [time, None]),
            (["Mon 01/02/2024"], ["Mon 01/02/2024"]),
        ]:
            path = write("cells.csv", "a;v\n" + "".join(f"x;{cell}\n" for cell in cells))
            lines = load(path, "--dry-run").splitlines()
            self.assertEqual([json.loads(it)["v"] for it in lines if it[:1] == "{"], expected)

    def test_a_column_needs_no_name(self) -> None:
        for content, *options in [
            ("Kunde,,\nAda,Rom,rot\nBo,Ulm,blau\n", "--skip-lines=0"),
            ("a,n,\nx,1,\ny,2,rot\n",),
        ]:
            shown = load(write("unnamed.csv", content), "--dry-run", *options)
            self.assertIn('"column_3":"rot"', shown)

    def test_padded_numbers_and_merged_cells_are_noted(self) -> None:
        book = openpyxl.Workbook()
        for row in [["state", "zip"], ["NY", 10001], ["MA", 2135], [None, 2136]]:
            book.active.append(row)
        book.active["B2"].number_format = "00000"
        book.save(FILES / "zips.xlsx")
        self.assertNotRegex(load(FILES / "zips.xlsx", "--dry-run"), "zeros|merged")

        book.active["B3"].number_format = "00000"
        book.active.merge_cells("A3:A4")
        book.save(FILES / "zips.xlsx")
        shown = load(FILES / "zips.xlsx", "--dry-run")
        self.assertRegex(shown, "(?s)02135 in row 3 is 2135.*merged cell.*row 3")

    def test_what_is_not_understood_is_noted(self) -> None:
        book = openpyxl.Workbook()
        for row in [["took", "n"], [datetime.timedelta(hours=36), "=1+1"]]:
            book.active.append(row)
        book.save(FILES / "formulas.xlsx")
        for path, note in [
            (FILES / "formulas.xlsx", "(?s)never computed.*row 2.*numbers of days"),
            (write("blanks.txt", "a b\n1 2\n"), "--separator ' '"),
            (write("zones.csv", "a,t\nx,1/13/2020 10:00 EST\n"), "looks like times"),
            (write("mixed.json", '{"o":{"a":9}}\n{"o":{"a":"20"}}\n'), "a has several types"),
        ]:
            self.assertRegex(load(path, "--dry-run"), note)

    def test_names_in_other_scripts_stay_apart(self) -> None:
        files = [write(f"{it}.csv", "n\n1\n") for it in ["Umsätze", "Продажи", "売上", "在庫"]]
        self.assertRegex(
            load(*files, "--no-stream"),
            r"(?s)into umsatze\..*into prodazhi\..*into (file_\w{8})\..*into (?!\1)file_",
        )

    def test_loads_at_the_same_time_double_nothing_silently(self) -> None:
        path = write("shared.csv", "n\n1\n")
        log = FILES / "shared.out"
        first = start(*command(path, "--follow", "--no-stream"), log=log)
        until(lambda: "following" in log.read_text())
        grown = [write("copy.csv", "n\n1\n2\n"), "--name=shared", "--no-stream"]
        self.assertIn("another load is writing", load(*grown, code=2))

        # Another machine has another temporary folder.
        with mock.patch.dict(os.environ, TMPDIR=str(folder())):
            load(*grown)
        with path.open("a") as file:
            file.write("2\n")
        until(lambda: dev().query("SELECT count(*) FROM topics.shared") == [(3,)])
        first.send_signal(signal.SIGINT)
        self.assertNotEqual(first.wait(TIMEOUT), 0)
        self.assertIn("has rows twice", log.read_text())

    def test_a_person_is_asked(self) -> None:
        keyboard, terminal = pty.openpty()
        os.write(keyboard, b"2\n")
        words = command(write("asked.csv", "d,n\n01/02/2026,1\n"), "--time=d")
        subprocess.run(
            words,
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
            process_group=0,
            timeout=TIMEOUT,
            check=True,
        )
        self.assertEqual(dev().query("SELECT rowtime::date::text FROM asked"), [("2026-01-02",)])
        self.assertIn("Loaded 0 rows", load(FILES / "asked.csv", "--time=d", "--date-order=mdy"))

    def test_a_second_load_doubles_nothing(self) -> None:
        for rows, options, code, total in [
            ("1\n2\n", [], 0, 3),
            ("1\n2\n", [], 0, 3),
            ("1\n2\n4\n", [], 0, 7),
            ("1\n3\n4\n", [], 2, 7),
            ("8\n", ["--existing=append"], 0, 15),
            ("8\n", ["--existing=append"], 0, 15),
            ("0.5\n", ["--existing=append"], 2, 15),
            ("0.5\n", ["--existing=replace", "--type=n=date"], 2, 15),
            ("0.5\n", ["--existing=replace"], 0, 0.5),
        ]:
            load(write("again.csv", "n\n" + rows), *options, code=code)
            self.assertEqual(dev().query("SELECT sum(n) FROM again"), [(total,)], rows)

        dev().produce("again", ['{"n":1}'])
        self.assertIn(
            "no load has written", load(FILES / "again.csv", "--existing=replace", code=2)
        )

    def test_a_corrected_file_is_not_added_to_its_earlier_version(self) -> None:
        first = write("01.csv", "n\n10\n")
        for name, rows, options, code, total in [
            ("02.csv", "300\n", [], 0, 310),
            ("02.csv", "30\n", [], 2, 310),
            ("02.csv", "30\n", ["--existing=replace"], 0, 40),
            ("02.csv", "30\n1\n", [], 0, 41),
            ("03.csv", "2\n", [], 0, 43),
            ("03.csv", "4\n", ["--existing=append"], 0, 47),
        ]:
            load(first, write(name, "n\n" + rows), "--name=exports", *options, code=code)
            self.assertEqual(dev().query("SELECT sum(n) FROM exports"), [(total,)], rows)

        (FILES / "other").mkdir()
        load(first, write("other/01.csv", "n\n5\n"), "--name=namesakes")
        self.assertEqual(dev().query("SELECT sum(n) FROM namesakes"), [(15,)])
        (FILES / "third").mkdir()
        self.assertIn("may have", load(first, write("third/01.csv", "n\n1\n"), "--name=namesakes"))
        self.assertEqual(dev().query("SELECT sum(n) FROM namesakes"), [(16,)])

    def test_a_later_file_is_read_with_the_columns_of_the_stream(self) -> None:
        load(write("monthly.csv", "code,ratio\nA,1.5e-7\n"))
        later = [write("monthly.csv", "code,ratio,vat\n1.10,2.5,0.25\n"), "--existing=append"]
        advice = re.search("ALTER STREAM.*?;", load(*later, code=2))
        assert advice
        dev().query(advice[0])
        load(*later)
        self.assertEqual(
            dev().query("SELECT * FROM monthly ORDER BY 1"),
            [("1.10", 2.5, 0.25), ("A", 1.5e-7, None)],
        )

        too_fine = write("monthly.csv", "code,ratio\nB,9007199254740993\n")
        self.assertIn("has ratio as DOUBLE", load(too_fine, "--existing=append", code=2))

    def test_odd_cells_of_a_short_later_file_can_be_null(self) -> None:
        load(write("posts.csv", "post,boss\na,1\n"))
        later = write("more.csv", "post,boss\nb,xx\nc,2\n")
        output = load(later, "--name=posts", "--existing=append", "--odd-cells=null")
        self.assertIn("line 2:", output)
        self.assertEqual(dev().query("SELECT count(*), sum(boss) FROM posts"), [(3, 3)])

    def test_a_stream_merges_no_codes_silently(self) -> None:
        load(write("parts.csv", "item,n\n1.25,1\n"))
        append = ["--name=parts", "--existing=append", "--odd-cells=null"]
        padded = write("padded.csv", "item,n\n007,1\n2,1\n")
        self.assertIn("line 2:", load(padded, *append))

        book = openpyxl.Workbook()
        for row in [["item", "n"], ["1.1", 1], ["1.10", 2]]:
            book.active.append(row)
        path = padded.with_name("mixed_parts.xlsx")
        book.save(path)
        self.assertIn("needs STRING", load(path, *append, code=2))

        book.active.append([5, 7])
        book.save(path)
        self.assertIn("equal as numbers", load(path, "--dry-run"))
        self.assertIn("only in case", load(write("ticks.json", '{"t":1,"T":2}'), "--dry-run"))

    def test_a_topic_that_deletes_rows_is_named(self) -> None:
        dev().command("topic", "create", "fleeting")
        path = write("fleeting.csv", "n\n1\n")
        self.assertIn("will delete old rows (retention.ms=", load(path))
        self.assertNotIn("will delete", load(path, "--existing=replace") + load(path))

    def test_a_growing_file_is_followed(self) -> None:
        path = write("growing.csv", "a,n\nx,10\ny,1")
        log = FILES / "follow.out"
        process = start(*command(path, "--follow", "--rejections=allow"), log=log)
        until(lambda: "following" in log.read_text())
        with path.open("a") as file:
            file.write("0.5\nz,oops\nz,1\n")
        until(lambda: dev().query("SELECT sum(n) FROM growing") == [(21.5,)])
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(TIMEOUT), 0)
        self.assertIn('line 4: "oops"', log.read_text())

    def test_following_stops_before_a_rejected_row(self) -> None:
        path = write("halting.csv", "a,n\nx,10\n")
        log = FILES / "halting.out"
        process = start(*command(path, "--follow"), log=log)
        until(lambda: "following" in log.read_text())
        with path.open("a") as file:
            file.write("y,1\nz,oops\nz,100\n")

        self.assertEqual(process.wait(TIMEOUT), 2)
        self.assertRegex(log.read_text(), "(?s)stopped before line 4.*--rejections allow")
        self.assertEqual(dev().query("SELECT sum(n) FROM halting"), [(11,)])
