// Formatting of names, amounts and times.
import assert from "node:assert/strict";
import { test } from "node:test";
import { execFileSync } from "node:child_process";
import { bytesOf, shell, shortTask, span, taskWord, rate, withTimes } from "../../ui/lib/format.js";

test("the short name of a task is the beginning of its id, or its job and slot", () => {
  const slot = new Date(2026, 10, 22, 3, 10).getTime();
  assert.equal(shortTask("shop_api.b309c41e-711f-4081-b5f9-a39e17860af5"), "shop_api.b309c41e");
  assert.equal(shortTask("a.b_c.b309c41e-711f-4081-b5f9-a39e17860af5"), "a.b_c.b309c41e");
  assert.equal(shortTask(`ct:${slot}:0:etl-load:`, slot), "etl-load 03:10");
  assert.equal(shortTask(`ct:${slot}:1:etl-load:`, slot), "etl-load 03:10, attempt 2");
  assert.equal(shortTask("whatever"), "whatever");
  assert.equal(taskWord("ct:5:0:my job:"), "'ct:5:0:my job:'");
});

test("a copied command is quoted for a shell", () => {
  for (const name of ["web", "/shop/api", "my job", "it's", "$(reboot)", "`reboot`", "a;b", "a\nb", "*", "--", "\\", "\"", "é", ""]) {
    assert.equal(execFileSync("sh", ["-c", `printf %s ${shell(name)}`], { encoding: "utf8" }), name, name);
  }
});

test("amounts and times are short", () => {
  assert.equal(bytesOf(489 * 2 ** 20, 2 ** 29), "489 of 512 MiB");
  assert.equal(span(81_000), "1 min 21 s");
  assert.equal(span(0), "0 s");
});

test("times in sentences are local, but not in commands", () => {
  const at = new Date(2027, 0, 5, 9, 30).toISOString();
  assert.equal(withTimes(`version ${at} has failed; drover apps rollback /web ${at}`, at), `version today 09:30 has failed; drover apps rollback /web ${at}`);
});

test("a rate above zero is never shown as zero", () => {
  assert.deepEqual([0, 0.001, 0.254, 9.96, 1234.5].map(rate), ["0/s", "< 0.01/s", "0.25/s", "10/s", "1\u202f235/s"]);
});
