/** The worksheet, against a real cluster and its gateway. */

import { readFileSync } from 'node:fs';

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';

import { barriers, launch, picture, watch } from './browser';
import { Cluster } from './cluster';

const PATIENT = { timeout: 120_000 };

let cluster: Cluster;
let browser: Browser;
let page: Page;
let wrong: string[];

beforeAll(async () => {
  cluster = await Cluster.start();
  browser = await launch();
  page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  page.setDefaultTimeout(PATIENT.timeout);
  wrong = watch(page, `http://${cluster.address}/`);
  await page.goto(`http://${cluster.address}/#/sql`);
});

afterAll(async () => {
  await browser?.close();
  await cluster?.end();
});

const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const texts = (selector: string) => expect.poll(() => page.locator(selector).allInnerTexts(), PATIENT);
const running = () => expect.poll(async () => (await cluster.ask<Record<string, number>>('overview'))['jobs-running'], PATIENT);
const editor = () => page.getByRole('textbox', { name: 'SQL' });
const type = async (text: string) => {
  await editor().press('Control+A');
  await page.keyboard.insertText(text);
};
const run = async (sql: string) => {
  await type(sql);
  await page.keyboard.press('Control+Enter');
};

test('a live result updates in place, as a table and a chart, and leads to its job', async () => {
  await editor().click();
  await click('Run all');
  await expect.poll(async () => Number(await page.locator('tbody td').nth(1).innerText()), PATIENT).toBeGreaterThan(12);
  await texts('tbody tr').toHaveLength(6);
  await page.locator('summary', { hasText: 'orders' }).click();
  await texts('.catalog li li li li').toEqual(['shop INT', 'amount INT']);
  expect(await barriers(page)).toEqual([]);
  await click('Chart');
  await expect.poll(() => page.locator('.chart rect').count(), PATIENT).toBe(6);
  await picture(page, 'worksheet', {});
  await page.getByRole('link', { name: /^Job / }).click();
  await texts('h1').toEqual(['collect']);
  await page.goBack();
  await click('Stop');
  await running().toBe(0);
  await editor().press('Control+End');
  await click('Plan');
  await texts('.worksheet pre').toEqual([expect.stringContaining('GroupAggregate')]);
});

test('the editor completes names, and marks an error where it is', async () => {
  await type('SELECT amo');
  await page.getByRole('option', { name: 'amount' }).waitFor();
  await page.keyboard.press('Tab');
  expect(await editor().innerText()).toBe('SELECT amount');
  await run("SELECT shop,\n  '😀', amout FROM orders");
  await texts('.editor mark').toEqual(['amout']);
  await texts('.mistake').toEqual([expect.stringMatching(/^Line 2: unknown column/)]);
});

test('markup stays text, and the download has no formula', async () => {
  const markup = '<img src=x onerror="alert(1)">';
  await run(`SELECT '${markup}' AS \`=<b>\`, '=1+1' AS f, -5 AS n, CAST(NULL AS INT) AS nothing`);
  await texts('tbody td').toEqual([markup, '=1+1', '-5', 'NULL']);
  const [download] = await Promise.all([page.waitForEvent('download'), click('Download CSV')]);
  const lines = [`\ufeff"'=<b>","f","n","nothing"`, `"<img src=x onerror=""alert(1)"">","'=1+1",-5,`, ''];
  expect(readFileSync(await download.path(), 'utf8').split('\r\n')).toEqual(lines);
  expect(wrong).toEqual([]);
});

test('only the statement at the cursor runs, and the history brings it back', async () => {
  await type("SELECT 'first' AS a;\nSELECT 'second' AS b;");
  await editor().press('Control+Home');
  await page.keyboard.press('Control+Enter');
  await texts('tbody td').toEqual(['first']);
  await run("SELECT 'third' AS c");
  await texts('tbody td').toEqual(['third']);
  await page.locator('.history summary').click();
  await click("SELECT 'first' AS a;");
  await page.keyboard.press('Control+Enter');
  await texts('tbody td').toEqual(['first']);
});

test("a job's page shows rows, a frequent key and the source of the watermark, all as text", async () => {
  const markup = '<img src=x onerror=alert(1)>';
  await cluster.sql(`SET 'pipeline.name' = 'watched'; SET 'parallelism.default' = '2';
    CREATE TABLE clicks (n INT, \`at\` AS LOCALTIMESTAMP, WATERMARK FOR \`at\` AS \`at\`) WITH (
      'connector' = 'datagen', 'rows-per-second' = '400', 'fields.n.min' = '1', 'fields.n.max' = '3');
    CREATE TABLE counts (page STRING, clicks BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT '${markup}' || CAST(n AS STRING) AS page, COUNT(*) FROM clicks GROUP BY '${markup}' || CAST(n AS STRING)`);
  const { jobs } = await cluster.ask<{ jobs: { jid: string; name: string }[] }>('jobs/overview');
  const id = jobs.find(job => job.name === 'watched')?.jid;
  await page.goto(`http://${cluster.address}/#/jobs/${id}`);
  await texts('.suspects p').toEqual([expect.stringMatching(/watermark waits for subtask . of .*clicks/), expect.stringContaining(markup)]);
  await page.getByRole('link', { name: 'Rows', exact: true }).click();
  await page.getByLabel('Filter').fill(`page=${markup}2`);
  await page.keyboard.press('Enter');
  await expect.poll(async () => new Set(await page.locator('tbody td:nth-child(2)').allInnerTexts()), PATIENT).toEqual(new Set([`${markup}2`]));
  expect(await barriers(page)).toEqual([]);
  await picture(page, 'rows', {});
  expect(wrong).toEqual([]);
  await fetch(`http://${cluster.address}/jobs/${id}?mode=cancel`, { method: 'PATCH' });
  await running().toBe(0);
  await page.goto(`http://${cluster.address}/#/sql`);
});

test('a reload keeps the tables, and leaves no job behind', async () => {
  await run('SELECT * FROM orders');
  await texts('thead th').toEqual(['shop', 'amount']);
  await page.reload();
  await running().toBe(0);
  await texts('summary').toContain('orders');
});
