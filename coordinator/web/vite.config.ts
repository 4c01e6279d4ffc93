import { defineConfig } from 'vite';

/** Of the coordinator that `npm run dev` asks. */
const coordinator = `http://${process.env.FLOTT_COORDINATOR ?? '127.0.0.1:8081'}`;

export default defineConfig({
  // Below whatever prefix the coordinator serves the page.
  base: './',
  build: {
    // Inside the package that embeds it.
    outDir: '../dashboard',
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: false,
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    // Names that stay, since the coordinator knows its files by them.
    rollupOptions: { output: { entryFileNames: 'page.js', assetFileNames: 'page[extname]' } },
  },
  server: {
    proxy: {
      '^/(config|overview|jobs|taskmanagers|jobmanager|coordinators|sql-gateway)(/|\\?|$)': {
        target: coordinator,
        changeOrigin: true,
        // A coordinator lets pages of its own origin change something, and this one stands in for it.
        configure: proxy => proxy.on('proxyReq', request => request.removeHeader('origin')),
      },
    },
  },
  test: { include: ['test/*.test.ts'] },
} as Parameters<typeof defineConfig>[0]);
